#include "server/command/acl/absent_commands.h"

#include <algorithm>

namespace raftkv::server::acl {
namespace {

constexpr std::string_view kAbsentCommands[] = {
    // Redis 6 to 8.12
    "arcount", "ardel", "ardelrange", "arget", "argetrange", "argrep", "arinfo", "arinsert",
    "arlastitems", "arlen", "armget", "armset", "arnext", "arop", "arring", "arscan", "arseek",
    "arset", "vadd", "vcard", "vdim", "vemb", "vgetattr", "vinfo", "vismember", "vlinks",
    "vrandmember", "vrange", "vrem", "vsetattr", "vsim", "cluster|migration", "cluster|slot-stats",
    "cluster|syncslots", "hotkeys", "trimslots", "xidmprecord", "backup", "blmovem", "himport",
    "lmovem", "sdiffcard", "sunioncard", "stralgo", "post", "host:", "bitconvert",
    "bitrangeintarray", "bitroarop", "bless", "bzmove", "sexpire", "sexpireat", "sexpiretime",
    "spersist", "spexpire", "spexpireat", "spexpiretime", "spttl", "sttl", "zmove", "zmovemember",
    // Valkey
    "client|import-source", "cluster|cancelslotmigrations", "cluster|flushslot",
    "cluster|getslotmigrations", "cluster|migrateslots", "clusterscan", "commandlog", "acl|delrole",
    "acl|digest", "acl|getrole", "acl|roles", "acl|setrole", "config|info",
    // KeyDB and Dragonfly
    "expiremember", "expirememberat", "pexpirememberat", "replping", "rreplay", "dfly",
    "fieldexpire", "fieldttl", "saddex", "stick"};

// The commands of the usual modules, and those for Valkey's path hashes, begin with these.
constexpr std::string_view kAbsentPrefixes[] = {
    "_ft.",   "bf.", "cf.",     "cl.",      "cms.",        "ft.",   "json.",
    "keydb.", "ph",  "search.", "tdigest.", "timeseries.", "topk.", "ts."};

}  // namespace

bool is_absent_command(std::string_view name) {
  const std::string_view container = name.substr(0, name.find('|'));
  return std::ranges::any_of(kAbsentCommands,
                             [&](auto one) { return one == name || one == container; }) ||
         std::ranges::any_of(kAbsentPrefixes, [&](auto one) { return name.starts_with(one); });
}

}  // namespace raftkv::server::acl
