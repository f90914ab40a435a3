# The example car and charger, on the boards of the example sensor. Run in the unpacked archive:
#
#     cmake -S examples/charging -B build -DBOARD=mps2 && cmake --build build
cmake_minimum_required(VERSION 3.20)
include(${CMAKE_CURRENT_LIST_DIR}/../sensor/firmware.cmake)
project(charging C)

find_package(Weft CONFIG REQUIRED HINTS ${CMAKE_CURRENT_LIST_DIR}/../..)
set(shared ../sensor/counter.c ../sensor/modem.c ../sensor/ram_flash.c ../sensor/settings.c)
# A journal without readings needs only the smallest number of pages.
add_compile_definitions(PAGES=4)
add_firmware(car car.c ${shared})
add_firmware(charger charger.c ${shared})
