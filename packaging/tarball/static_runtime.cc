// Linked only into the tarball's static programs. They run on any distribution, and so must not
// load its shared libraries, nor rely on Debian's paths.
#include <nss.h>
#include <openssl/crypto.h>
#include <unistd.h>

#include <cstdlib>
#include <initializer_list>

namespace {

// Runs before other initializers, because that of glog looks up the user's name.
[[gnu::constructor(101)]] void ignore_host_name_services() {
  // These sources are built into glibc. Others in nsswitch.conf would be loaded with dlopen().
  __nss_configure_lookup("hosts", "files dns");
  for (const char* database : {"passwd", "group", "services", "protocols"})
    __nss_configure_lookup(database, "files");
}

[[gnu::constructor]] void ignore_host_openssl_config() {
  // The host's openssl.cnf may name providers, which are shared libraries as well.
  OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, nullptr);
}

[[gnu::constructor]] void find_host_certificates() {
  for (const char* bundle : {"/etc/ssl/certs/ca-certificates.crt",  // Debian, Arch, Alpine
                             "/etc/pki/tls/certs/ca-bundle.crt",    // Fedora, RHEL
                             "/etc/ssl/ca-bundle.pem",              // SUSE
                             "/etc/ssl/cert.pem"}) {
    if (access(bundle, R_OK) == 0) setenv("SSL_CERT_FILE", bundle, /*overwrite=*/0);
  }
}

}  // namespace
