# What all parts share. The code about the heap also replaces operator new.
raftkv_module(base DIRS . EXCLUDE "/tls/[^/]*$")
# TLS on OpenSSL, for the server and the client. It knows no event loop.
raftkv_module(tls DIRS tls LINK raftkv_base PkgConfig::openssl fmt::fmt)
