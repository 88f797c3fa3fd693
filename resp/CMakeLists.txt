# The Redis wire protocol, pure. Of the other folders it may include only base/.
raftkv_module(resp DIRS . LINK fmt::fmt PROFILE hot)
