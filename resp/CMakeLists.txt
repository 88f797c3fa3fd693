# The Redis wire protocol, pure. Includes nobody.
raftkv_module(resp DIRS . LINK fmt::fmt PROFILE hot)
