#include "server/lua/context.h"

#include <algorithm>
#include <cstdlib>

#include "base/memory_ceiling.h"
#include "base/split_mix.h"

namespace raftkv::lua {

namespace {

// When a block of this size or more is allocated, the time to copy, fill or search it is counted.
constexpr size_t kLargeBytes = 4096;
constexpr size_t kBytesPerNs = 4;
constexpr uint64_t kNsPerFree = 10;
// The limits between two clock checks: instructions, and the bytes of text that they may convert to
// numbers or concatenate.
constexpr size_t kInstructionsPerCheck = 100;
constexpr size_t kBytesPerCheck = size_t{16} << 20;
// Divisors of the memory limit: at most that share is allocated between two clock checks, and at
// least that share between two collections of make_room().
constexpr size_t kMemoryCheckIntervalDivisor = 16;
constexpr size_t kGcIntervalDivisor = 64;
constexpr size_t kKeptScratchBytes = size_t{16} << 10;

}  // namespace

Context::~Context() {
  std::free(scratch_.data());
}

void Context::begin(ScriptHost& host, uint64_t random_seed, lua_State* lua, uint64_t run_us,
                    bool may_continue) {
  lua_ = lua;
  largest_block_bytes_ = 0;
  host_ = &host;
  protocol = resp::Protocol::kResp2;
  random_state = mix_bits(random_seed);
  json = {};
  ceiling_ = bytes_ + limits_.memory_bytes;
  gc_threshold_bytes_ = bytes_ + limits_.memory_bytes / 2;
  timed_out_ = false;
  unchecked_ns_ = 0;
  run_ns_ = run_us * 1000;
  may_continue_ = may_continue;
  deadline_ns_ = now_ns() + run_ns_;
}

void Context::end() {
  host_ = nullptr;
  ceiling_ = kNoCeiling;
  reply.clear();
  trim_scratch();
}

// --- time ---------------------------------------------------------------------------------------

bool Context::check_clock() {
  unchecked_ns_ = 0;
  if (timed_out_ || host_ == nullptr || now_ns() < deadline_ns_) return !timed_out_;
  timed_out_ = !may_continue_ || !host_->should_continue();
  deadline_ns_ = now_ns() + run_ns_;
  return !timed_out_;
}

bool Context::count_lookup() {
  constexpr uint64_t kNsPerLookup = 100;
  constexpr uint32_t kLookupsPerCheck = 16;
  const bool in_time = spend_ns(kNsPerLookup);
  return ++lookups_ % kLookupsPerCheck == 0 ? check_clock() : in_time;
}

int Context::instructions_per_check() const {
  const size_t bytes = std::min(kBytesPerCheck, limits_.memory_bytes / kMemoryCheckIntervalDivisor);
  return static_cast<int>(std::clamp<size_t>(bytes / std::max<size_t>(largest_block_bytes_, 1), 1,
                                             kInstructionsPerCheck));
}

// --- memory -------------------------------------------------------------------------------------

void* Context::allocate(void* context, void* old, size_t old_bytes, size_t bytes) {
  Context& own = *static_cast<Context*>(context);
  if (bytes == 0) {
    std::free(old);
    own.bytes_ -= old_bytes;
    own.spend_ns(kNsPerFree);  // lets the collector pause
    return nullptr;
  }
  if (bytes > old_bytes && own.ceiling_ != kNoCeiling) {
    if (bytes - old_bytes > own.bytes_available()) return nullptr;
    if (bytes >= kLargeBytes && !own.spend_ns(bytes / kBytesPerNs)) return nullptr;
  }
  if (bytes > own.largest_block_bytes_) {
    own.largest_block_bytes_ = bytes;
    const int count = own.instructions_per_check();
    if (own.host_ != nullptr && count < lua_gethookcount(own.lua_)) {
      lua_sethook(own.lua_, lua_gethook(own.lua_), lua_gethookmask(own.lua_), count);
    }
  }
  void* memory = std::realloc(old, bytes);
  if (memory != nullptr) own.bytes_ += bytes - old_bytes;
  count_allocation(bytes);
  return memory;
}

// The GC cycle in progress keeps what has become garbage since it began. So a second one follows.
void Context::collect_garbage(lua_State* lua) {
  constexpr int kStepKb = 16;
  for (int cycles = 0; cycles < 2 && spend_ns(kUncheckedNsMax);) {
    cycles += lua_gc(lua, LUA_GCSTEP, kStepKb);
  }
  gc_threshold_bytes_ =
      bytes_ + std::max(bytes_available() / 2, limits_.memory_bytes / kGcIntervalDivisor);
}

void Context::grow_stack(lua_State* lua, lua_State* coroutine, int slots) {
  if (bytes_available() > 0) {
    const size_t ceiling = std::exchange(ceiling_, kNoCeiling);
    lua_checkstack(coroutine, slots);  // only allocates: it runs no script and no collector
    ceiling_ = ceiling;
  }
  if (bytes_available() == 0) raise_no_memory(lua);
}

bool Context::resize_scratch(size_t bytes) {
  void* memory = allocate(this, scratch_.data(), scratch_.size(), bytes);
  if (memory == nullptr && bytes != 0) return false;
  scratch_ = {static_cast<char*>(memory), bytes};
  return true;
}

void Context::trim_scratch() {
  if (scratch_.size() > kKeptScratchBytes) resize_scratch(0);
}

// --- for functions that Lua calls ---------------------------------------------------------------

int raise(lua_State* lua, const char* text) {
  lua_createtable(lua, 0, 1);
  lua_pushstring(lua, text);
  lua_setfield(lua, -2, "err");
  return lua_error(lua);
}

void raise_timeout(lua_State* lua) {
  luaL_error(lua, "time limit exceeded");
}

// Requests an impossible size, because only a failed allocation raises the status LUA_ERRMEM.
void raise_no_memory(lua_State* lua) {
  lua_newuserdata(lua, SIZE_MAX / 2);
}

// Checks the clock at the end of each traversal: the last lua_next() may scan millions of empty
// slots, and a script may have the same table traversed many times.
bool next_pair(lua_State* lua) {
  spend_on_lookup(lua);
  if (lua_next(lua, -2) != 0) return true;
  if (!context_of(lua).check_clock()) raise_timeout(lua);
  return false;
}

int pin_table_pairs(lua_State* lua) {
  if (luaL_getmetafield(lua, -1, "__mode") == 0) return 0;
  lua_pop(lua, 1);
  lua_newtable(lua);
  lua_pushvalue(lua, -2);
  for (lua_pushnil(lua); next_pair(lua);) {
    lua_pushvalue(lua, -2);
    lua_insert(lua, -2);
    lua_rawset(lua, -5);
  }
  return 2;
}

void push_string(lua_State* lua, std::string_view text) {
  context_of(lua).make_room(lua, text.size());
  lua_pushlstring(lua, text.data(), text.size());
}

}  // namespace raftkv::lua

#ifdef __SANITIZE_THREAD__
// A Lua that is built with _FORTIFY_SOURCE raises errors with __longjmp_chk(), which
// ThreadSanitizer does not intercept. Each error would leave frames on the sanitizer's shadow stack
// until that overflows. The assembler names keep the C library's headers from undoing this
// redirection.
[[noreturn]] void intercepted_longjmp(void* buffer, int value) asm("longjmp");
[[noreturn]] void fortified_longjmp(void* buffer, int value) asm("__longjmp_chk");
void fortified_longjmp(void* buffer, int value) {
  intercepted_longjmp(buffer, value);
}
#endif
