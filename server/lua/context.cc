#include "server/lua/context.h"

#include <algorithm>
#include <cstdlib>

namespace raftkv::lua {

namespace {

// The estimated work between two looks at the clock.
constexpr uint64_t kUnseenNsMax = 20'000;
// When a block of this size or more is allocated, the time to copy, fill or search it is counted.
constexpr size_t kLargeBytes = 4096;
constexpr size_t kBytesPerNs = 4;
// A single block may take 1/8 of the memory limit, because functions that work on a block can't be
// stopped.
constexpr size_t kShareOfBlock = 8;
// Between two looks at the clock: the instructions, and the bytes of text that they may convert to
// numbers.
constexpr size_t kInstructionsPerLook = 100;
constexpr size_t kBytesPerLook = size_t{16} << 20;

}  // namespace

void Context::begin(Caller& caller, uint64_t random_seed, lua_State* lua, uint64_t run_us,
                    bool may_go_on) {
  lua_ = lua;
  longest_ = 0;
  caller_ = &caller;
  protocol = resp::Protocol::kResp2;
  random_state = random_seed;
  late_ = false;
  unseen_ns_ = 0;
  run_ns_ = run_us * 1000;
  may_go_on_ = may_go_on;
  deadline_ns_ = now_ns() + run_ns_;
}

bool Context::spend_ns(uint64_t ns) {
  spent_ns_ += ns;
  unseen_ns_ += ns;
  return unseen_ns_ < kUnseenNsMax ? !late_ : look();
}

bool Context::look() {
  unseen_ns_ = 0;
  if (late_ || caller_ == nullptr || now_ns() < deadline_ns_) return !late_;
  late_ = !may_go_on_ || !caller_->goes_on();
  deadline_ns_ = now_ns() + run_ns_;
  return !late_;
}

bool Context::count_string() {
  constexpr uint64_t kNsPerString = 100;
  constexpr uint32_t kStringsPerLook = 16;
  const bool in_time = spend_ns(kNsPerString);
  return ++strings_ % kStringsPerLook == 0 ? look() : in_time;
}

int Context::instructions_per_look() const {
  return static_cast<int>(
      std::clamp<size_t>(kBytesPerLook / std::max<size_t>(longest_, 1), 1, kInstructionsPerLook));
}

void* Context::allocate(void* context, void* old, size_t old_bytes, size_t bytes) {
  Context& own = *static_cast<Context*>(context);
  if (bytes == 0) {
    std::free(old);
    own.bytes_ -= old_bytes;
    return nullptr;
  }
  if (bytes > old_bytes && own.guests_ == 0) {
    const size_t most = own.limits_.memory_bytes;
    if (bytes > most / kShareOfBlock || own.bytes_ + bytes - old_bytes > most) return nullptr;
    if (bytes >= kLargeBytes && !own.spend_ns(bytes / kBytesPerNs)) return nullptr;
  }
  if (bytes > own.longest_) {
    own.longest_ = bytes;
    const int count = own.instructions_per_look();
    if (own.caller_ != nullptr && count < lua_gethookcount(own.lua_)) {
      lua_sethook(own.lua_, lua_gethook(own.lua_), lua_gethookmask(own.lua_), count);
    }
  }
  void* memory = std::realloc(old, bytes);
  if (memory != nullptr) own.bytes_ += bytes - old_bytes;
  return memory;
}

int Context::call_as_guest(lua_State* lua, int args) {
  const int before = lua_gettop(lua) - args - 1;
  Context& context = context_of(lua);
  ++context.guests_;
  const int status = lua_pcall(lua, args, LUA_MULTRET, 0);
  --context.guests_;
  if (status == 0) return lua_gettop(lua) - before;
  luaL_where(lua, 1);
  lua_insert(lua, -2);
  lua_concat(lua, 2);
  return lua_error(lua);
}

int raise(lua_State* lua, const char* text) {
  lua_createtable(lua, 0, 1);
  lua_pushstring(lua, text);
  lua_setfield(lua, -2, "err");
  return lua_error(lua);
}

}  // namespace raftkv::lua
