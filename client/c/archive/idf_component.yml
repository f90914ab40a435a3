version: "@VERSION@"
description: The tiny client of Weft, with which a device signs its own readings
license: Apache-2.0
url: "@URL@"
maintainers: ["@NAME@ <@EMAIL@>"]
# The chips with a RISC-V core and without a floating-point unit.
targets: [esp32c2, esp32c3, esp32c6, esp32h2]
dependencies:
  idf: ">=5.0"
