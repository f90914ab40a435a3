# The firmware that measures. ARCHIVE is the unpacked archive, whose example supplies the boards.
cmake_minimum_required(VERSION 3.20)
include(${ARCHIVE}/examples/sensor/firmware.cmake)
project(probe C)

find_package(Weft 0.2 CONFIG REQUIRED PATHS ${ARCHIVE} NO_DEFAULT_PATH)
add_firmware(probe probe.c ${ARCHIVE}/examples/sensor/ram_flash.c)
add_firmware(seal seal.c)
