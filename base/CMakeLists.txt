# Apart from the memory ceiling, which replaces operator new, and its reserve, this folder has only headers.
raftkv_module(base DIRS . EXCLUDE "/tls/[^/]*$")
# TLS on OpenSSL, for the server and the client. It knows no event loop.
raftkv_module(tls DIRS tls LINK PkgConfig::openssl fmt::fmt)
