name: weft
build:
  cmake: zephyr
  kconfig: zephyr/Kconfig
