# Component for ESP-IDF. Other CMake projects call find_package(Weft).
idf_component_register(INCLUDE_DIRS include)
add_prebuilt_library(weft_client
  "${CMAKE_CURRENT_LIST_DIR}/lib/riscv32imc-unknown-none-elf/libweft_client.a")
target_link_libraries(${COMPONENT_LIB} INTERFACE weft_client)
