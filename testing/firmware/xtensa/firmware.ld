/* 96 kB of flash and 32 kB of RAM, in the memory of QEMU's machine sim. */
MEMORY {
    flash (rx) : ORIGIN = 0x100000, LENGTH = 96000
    ram (rw) : ORIGIN = 0x200000, LENGTH = 32000
}
ENTRY(reset)
SECTIONS {
    .text : { *(.literal .text .literal.* .text.*) *(.rodata*) } > flash
    .data : { *(.data*) } > ram
    .bss : { *(.bss* .noinit COMMON) . = ALIGN(16); static_end = .; } > ram
}
stack_top = ORIGIN(ram) + LENGTH(ram);
