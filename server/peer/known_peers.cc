#include "server/peer/known_peers.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>
#include <xxhash.h>

#include <cerrno>
#include <charconv>
#include <optional>
#include <string_view>
#include <system_error>
#include <utility>

#include "base/descriptor.h"
#include "storage/disk/file_error.h"
#include "storage/disk/replace_file.h"

namespace raftkv::server {
namespace {

constexpr std::string_view kKnownPeersTitle = "raftkv known peers 2\n";
constexpr size_t kKnownPeersBytesMax = size_t{1} << 20;

// Lines "peer <id> <incarnation> <mark>"; the checksum line covers all before it.
std::string encode_peers(const std::map<uint64_t, KnownPeer>& peers) {
  std::string text(kKnownPeersTitle);
  for (const auto& [id, peer] : peers) {
    text += fmt::format("peer {} {:016x} {}\n", id, peer.incarnation, peer.mark);
  }
  text += fmt::format("checksum {:016x}\n", XXH3_64bits(text.data(), text.size()));
  return text;
}

bool consume_peers_token(std::string_view& text, std::string_view words) {
  if (!text.starts_with(words)) return false;
  text.remove_prefix(words.size());
  return true;
}

bool consume_peers_token(std::string_view& text, uint64_t& number, int base) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number, base);
  if (error != std::errc()) return false;
  text.remove_prefix(static_cast<size_t>(end - text.data()));
  return true;
}

// Nothing if `text` is not exactly what encode_peers() makes.
std::optional<std::map<uint64_t, KnownPeer>> decode_peers(std::string_view text) {
  std::map<uint64_t, KnownPeer> peers;
  std::string_view rest = text;
  if (!consume_peers_token(rest, kKnownPeersTitle)) return std::nullopt;
  while (consume_peers_token(rest, "peer ")) {
    uint64_t id = 0;
    KnownPeer peer;
    if (!consume_peers_token(rest, id, 10) || !consume_peers_token(rest, " ") ||
        !consume_peers_token(rest, peer.incarnation, 16) || !consume_peers_token(rest, " ")) {
      return std::nullopt;
    }
    peer.mark = rest.substr(0, rest.find('\n'));
    rest.remove_prefix(peer.mark.size());
    if (!consume_peers_token(rest, "\n")) return std::nullopt;
    peers[id] = std::move(peer);
  }
  if (encode_peers(peers) != text) return std::nullopt;
  return peers;
}

}  // namespace

Result<KnownPeers> KnownPeers::open(const std::string& data_dir) {
  KnownPeers peers(data_dir);
  const std::string path = data_dir + "/" + kFile;
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!file.valid()) {
    if (errno == ENOENT) return peers;
    return std::unexpected(
        fmt::format("could not read {}: {}; make it accessible to the user that runs this server",
                    path, storage::errno_text(errno)));
  }
  std::string text;
  for (char buffer[4096]; text.size() <= kKnownPeersBytesMax;) {
    const ssize_t got = ::read(file.get(), buffer, sizeof buffer);
    if (got < 0)
      return std::unexpected(
          fmt::format("could not read {}: {}", path, storage::errno_text(errno)));
    if (got == 0) break;
    text.append(buffer, static_cast<size_t>(got));
  }
  auto known = decode_peers(text);
  if (!known) {
    return std::unexpected(fmt::format(
        "{} is damaged or was written by a different release; restore it from a backup. "
        "Alternatively, if no other member's data directory has been wiped since this node "
        "last ran, delete the file and the node will rebuild it",
        path));
  }
  peers.peers_ = std::move(*known);
  return peers;
}

Result<> KnownPeers::learn(uint64_t id, const KnownPeer& peer) {
  peers_[id] = peer;
  return write();
}

Result<> KnownPeers::forget(uint64_t id) {
  if (peers_.erase(id) == 0 && !unwritten_) return {};
  return write();
}

Result<> KnownPeers::write() {
  const auto written = storage::replace_file(data_dir_ + "/" + kFile, encode_peers(peers_));
  unwritten_ = !written;
  if (written) return {};
  return std::unexpected(
      written.error().text +
      "; free up disk space, or make the file accessible to the user that runs this server");
}

}  // namespace raftkv::server
