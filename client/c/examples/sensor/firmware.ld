/* 124 KiB of flash, which the settings follow, and 32 KiB of RAM. BOARD sets the bases. */
MEMORY {
    flash (rx) : ORIGIN = flash_base, LENGTH = 124K
    ram (rw) : ORIGIN = ram_base, LENGTH = 32K
}
ENTRY(reset)
/* Only code and data are loaded, so an emulator does not clear .noinit at a reset. */
PHDRS { text PT_LOAD; data PT_LOAD; }
SECTIONS {
    .text : { KEEP(*(.vectors)) *(.text*) *(.rodata* .srodata*) . = ALIGN(4); } > flash :text
    .data : { data_start = .; *(.data* .sdata*) . = ALIGN(4); data_end = .; }
        > ram AT > flash :data
    .bss (NOLOAD) : { *(.bss* .sbss* COMMON) . = ALIGN(8); bss_end = .; } > ram :NONE
    .noinit (NOLOAD) : { *(.noinit) . = ALIGN(8); static_end = .; } > ram :NONE
    /DISCARD/ : { *(.ARM.exidx* .ARM.extab* .eh_frame) }
}
data_image = LOADADDR(.data);
settings = ORIGIN(flash) + LENGTH(flash);
stack_top = ORIGIN(ram) + LENGTH(ram);
ASSERT(stack_top - static_end >= 16K, "less than 16 KiB of RAM remain for the stack")
