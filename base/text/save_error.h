// The error of SAVE that raftkv-cli must tell apart from the others.
#pragma once

namespace raftkv {

// The snapshot was taken, but a node that has replaced Redis could not write its dump. The reason
// follows. Clients of other releases depend on this text.
inline constexpr char kDumpFailedError[] = "ERR the dump failed: ";

}  // namespace raftkv
