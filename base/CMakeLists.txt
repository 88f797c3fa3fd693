# Apart from the memory ceiling, which replaces operator new, this folder has only headers.
raftkv_module(base DIRS .)
