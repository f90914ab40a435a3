# Component for ESP-IDF. Other CMake projects call find_package(Weft).
idf_component_register(SRCS src/weft_esp32.c src/weft_sensor.c INCLUDE_DIRS include
  PRIV_REQUIRES esp_http_client esp_partition esp_wifi)

if(IDF_TARGET MATCHES "^esp32(c2|c3|c6|h2)$")
  add_prebuilt_library(weft_client
    "${CMAKE_CURRENT_LIST_DIR}/lib/riscv32imc-unknown-none-elf/libweft_client.a")
  target_link_libraries(${COMPONENT_LIB} PUBLIC weft_client)
else()
  target_sources(${COMPONENT_LIB} PRIVATE src/weft_client.c)
  # The checks on secrets hold for this level.
  target_compile_options(${COMPONENT_LIB} PRIVATE -Os)
endif()
