version: "@VERSION@"
description: The tiny client of Weft, with which a device signs its own readings
license: Apache-2.0
url: "@URL@"
maintainers: ["@NAME@ <@EMAIL@>"]
dependencies:
  idf: ">=5.0"
