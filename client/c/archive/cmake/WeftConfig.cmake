# Defines the target Weft::client, with the library that fits the flags in CMAKE_C_FLAGS.
# A project that passes its processor in another way sets WEFT_TARGET to a folder of lib/.
# WEFT_TARGET=portable compiles the portable C instead. Weft::sensor adds weft_sensor.h.
get_filename_component(_weft_root "${CMAKE_CURRENT_LIST_DIR}" DIRECTORY)

# Selects the target if no earlier one fits, and the compiler's macros meet the condition.
function(_weft_select target condition)
  if(NOT WEFT_TARGET)
    include(CheckCSourceCompiles)
    set(CMAKE_TRY_COMPILE_TARGET_TYPE STATIC_LIBRARY)
    set(CMAKE_REQUIRED_QUIET ON)
    string(MAKE_C_IDENTIFIER "WEFT_FITS_${target}" fits)
    unset(${fits} CACHE)
    check_c_source_compiles("#if !(${condition})\n#error\n#endif\nextern int fits;" ${fits})
    if(${fits})
      set(WEFT_TARGET ${target} PARENT_SCOPE)
    endif()
  endif()
endfunction()

set(_weft_cortex_m "__ARM_ARCH_PROFILE == 'M' && !__ARM_BIG_ENDIAN")
_weft_select(thumbv7em-none-eabihf "${_weft_cortex_m} && __ARM_FEATURE_DSP && __ARM_PCS_VFP")
_weft_select(thumbv7em-none-eabi "${_weft_cortex_m} && __ARM_FEATURE_DSP")
_weft_select(thumbv6m-none-eabi "${_weft_cortex_m} && !__ARM_PCS_VFP")
set(_weft_rv32imc "__riscv_xlen == 32 && !__riscv_32e && __riscv_mul && __riscv_compressed")
_weft_select(riscv32imc-unknown-none-elf "${_weft_rv32imc} && __riscv_float_abi_soft")
_weft_select(portable __XTENSA_EL__)

set(_weft_library "${_weft_root}/lib/${WEFT_TARGET}/libweft_client.a")
if(NOT WEFT_TARGET STREQUAL "portable" AND NOT EXISTS "${_weft_library}")
  file(GLOB _weft_targets RELATIVE "${_weft_root}/lib" "${_weft_root}/lib/*")
  list(JOIN _weft_targets ", " _weft_targets)
  set(Weft_FOUND FALSE)
  set(Weft_NOT_FOUND_MESSAGE
    "no library fits the flags `${CMAKE_C_FLAGS}`; set WEFT_TARGET to ${_weft_targets} or portable")
elseif(NOT TARGET Weft::client)
  if(WEFT_TARGET STREQUAL "portable")
    add_library(weft_portable STATIC "${_weft_root}/src/weft_client.c")
    target_include_directories(weft_portable PUBLIC "${_weft_root}/include")
    if(CMAKE_C_COMPILER_ID MATCHES "^(GNU|Clang)$")
      target_compile_options(weft_portable PRIVATE
        -Os -ffreestanding -ffunction-sections -fdata-sections)
      target_link_options(weft_portable INTERFACE LINKER:--gc-sections)
    endif()
    add_library(Weft::client ALIAS weft_portable)
  else()
    add_library(Weft::client STATIC IMPORTED GLOBAL)
    set_target_properties(Weft::client PROPERTIES
      IMPORTED_LOCATION "${_weft_library}"
      INTERFACE_INCLUDE_DIRECTORIES "${_weft_root}/include"
      INTERFACE_LINK_OPTIONS LINKER:--gc-sections)
  endif()
  add_library(Weft::sensor INTERFACE IMPORTED GLOBAL)
  target_sources(Weft::sensor INTERFACE "${_weft_root}/src/weft_sensor.c")
  target_link_libraries(Weft::sensor INTERFACE Weft::client)
endif()
