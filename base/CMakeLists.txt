# Apart from the code about the heap, which also replaces operator new, this folder has only headers.
raftkv_module(base DIRS . EXCLUDE "/tls/[^/]*$")
# TLS on OpenSSL, for the server and the client. It knows no event loop.
raftkv_module(tls DIRS tls LINK PkgConfig::openssl fmt::fmt)
