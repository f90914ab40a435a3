/* 64 KiB of flash, whose last page has the settings, and 32 KiB of RAM. BOARD sets the bases. */
MEMORY {
    flash (rx) : ORIGIN = flash_base, LENGTH = 60K
    ram (rw) : ORIGIN = ram_base, LENGTH = 32K
}
ENTRY(reset)
SECTIONS {
    .text : { KEEP(*(.vectors)) *(.text*) *(.rodata* .srodata*) . = ALIGN(4); } > flash
    .data : { data_start = .; *(.data* .sdata*) . = ALIGN(4); data_end = .; } > ram AT > flash
    .bss (NOLOAD) : { *(.bss* .sbss* COMMON) . = ALIGN(8); bss_end = .; } > ram
    /DISCARD/ : { *(.ARM.exidx* .ARM.extab* .eh_frame) }
}
data_image = LOADADDR(.data);
settings = ORIGIN(flash) + LENGTH(flash);
stack_top = ORIGIN(ram) + LENGTH(ram);
ASSERT(stack_top - bss_end >= 16K, "less than 16 KiB of RAM remain for the stack")
