# The example sensor. Run in the unpacked archive:
#
#     cmake -S examples/sensor -B build -DBOARD=mps2 && cmake --build build
cmake_minimum_required(VERSION 3.20)
include(${CMAKE_CURRENT_LIST_DIR}/firmware.cmake)
project(sensor C)

find_package(Weft CONFIG REQUIRED HINTS ${CMAKE_CURRENT_LIST_DIR}/../..)
add_firmware(sensor sensor.c counter.c modem.c ram_flash.c settings.c thermometer.c)
