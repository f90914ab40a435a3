idf_component_register(SRCS board.c thermometer.c)
