// Converts replies to Lua values and Lua values to replies, by Redis's rules.

#include <charconv>
#include <limits>

#include "server/lua/context.h"

namespace raftkv::lua {
namespace {

std::string_view take_line(std::string_view& bytes) {
  const size_t end = bytes.find("\r\n");
  const std::string_view line = bytes.substr(0, end);
  bytes.remove_prefix(line.size() + 2);
  return line;
}

int64_t number_in(std::string_view line) {
  int64_t value = 0;
  std::from_chars(line.data(), line.data() + line.size(), value);
  return value;
}

std::string_view take_bytes(std::string_view& bytes, int64_t size) {
  const std::string_view taken = bytes.substr(0, static_cast<size_t>(size));
  bytes.remove_prefix(taken.size() + 2);
  return taken;
}

void push_string(lua_State* lua, std::string_view text) {
  lua_pushlstring(lua, text.data(), text.size());
}

// Replaces the value at the top by a table {name = value}.
void wrap(lua_State* lua, const char* name) {
  lua_createtable(lua, 0, 1);
  lua_insert(lua, -2);
  lua_setfield(lua, -2, name);
}

// If the time of the run ends meanwhile, this and the next function leave the table incomplete.
void push_array(lua_State* lua, std::string_view& bytes, int64_t count) {
  lua_createtable(lua, static_cast<int>(count), 0);
  for (int i = 1; i <= count && context_of(lua).count_string(); ++i) {
    push_reply(lua, bytes);
    lua_rawseti(lua, -2, i);
  }
}

// Pushes {map = {key = value}} or {set = {member = true}}.
void push_pairs(lua_State* lua, std::string_view& bytes, int64_t count, bool is_map) {
  lua_createtable(lua, 0, static_cast<int>(count));
  for (int64_t i = 0; i < count && context_of(lua).count_string(); ++i) {
    push_reply(lua, bytes);
    if (is_map) {
      push_reply(lua, bytes);
    } else {
      lua_pushboolean(lua, 1);
    }
    lua_rawset(lua, -3);
  }
  wrap(lua, is_map ? "map" : "set");
}

void push_verbatim(lua_State* lua, std::string_view text) {
  lua_createtable(lua, 0, 2);
  push_string(lua, text.substr(0, 3));
  lua_setfield(lua, -2, "format");
  push_string(lua, text.substr(4));
  lua_setfield(lua, -2, "string");
  wrap(lua, "verbatim_string");
}

}  // namespace

void push_error(lua_State* lua, std::string_view text) {
  push_string(lua, text);
  wrap(lua, "err");
}

// The result of lua_checkstack() is ignored, because no command's reply is nested deeply.
bool push_reply(lua_State* lua, std::string_view& bytes) {
  lua_checkstack(lua, 8);
  const char mark = bytes.front();
  const std::string_view line = take_line(bytes).substr(1);
  switch (mark) {
    case '-':
      push_error(lua, line);
      lua_pushboolean(lua, 1);
      lua_setfield(lua, -2, "ignore_error_stats_update");
      return true;
    case '+':
      push_string(lua, line);
      wrap(lua, "ok");
      return false;
    case ':':
      lua_pushnumber(lua, static_cast<lua_Number>(number_in(line)));
      return false;
    case '$':
    case '*': {
      const int64_t size = number_in(line);
      if (size < 0) {
        lua_pushboolean(lua, 0);
      } else if (mark == '$') {
        push_string(lua, take_bytes(bytes, size));
      } else {
        push_array(lua, bytes, size);
      }
      return false;
    }
    case '%':
    case '~':
      push_pairs(lua, bytes, number_in(line), mark == '%');
      return false;
    case '=':
      push_verbatim(lua, take_bytes(bytes, number_in(line)));
      return false;
    case '#':
      lua_pushboolean(lua, line == "t");
      return false;
    case ',': {
      double value = 0;
      std::from_chars(line.data(), line.data() + line.size(), value);
      lua_pushnumber(lua, value);
      wrap(lua, "double");
      return false;
    }
    case '(':
      push_string(lua, line);
      wrap(lua, "big_number");
      return false;
    default:  // '_'
      lua_pushnil(lua);
      return false;
  }
}

namespace {

std::string_view string_at(lua_State* lua, int index) {
  size_t size = 0;
  const char* text = lua_tolstring(lua, index, &size);
  return {text, size};
}

// Numbers that don't fit become the smallest integer, as the processor converts them in Redis.
int64_t to_integer(lua_Number value) {
  constexpr lua_Number kBound = 9223372036854775808.0;
  return value >= -kBound && value < kBound ? static_cast<int64_t>(value)
                                            : std::numeric_limits<int64_t>::min();
}

// CR and LF become spaces.
std::string one_line(std::string_view text) {
  std::string line(text);
  for (char& c : line) {
    if (c == '\r' || c == '\n') c = ' ';
  }
  return line;
}

class ValueWriter {
 public:
  ValueWriter(lua_State* lua, resp::ReplyWriter& reply, size_t bytes_max)
      : lua_(lua), reply_(reply), bytes_max_(reply.buffer().size() + bytes_max) {}

  // True if the reply is too long or the time is over. A few tables that each hold the next one
  // twice need little memory, but have a huge reply.
  bool must_end() const { return reply_.buffer().size() > bytes_max_ || context_of(lua_).late(); }

  // Writes the value at the top of the stack, and leaves it there.
  void write() {
    constexpr uint64_t kNsPerValue = 100;
    context_of(lua_).spend_ns(kNsPerValue);
    switch (lua_type(lua_, -1)) {
      case LUA_TSTRING:
        return reply_.bulk(string_at(lua_, -1));
      case LUA_TNUMBER:
        return reply_.integer(to_integer(lua_tonumber(lua_, -1)));
      case LUA_TBOOLEAN:
        return write_boolean(lua_toboolean(lua_, -1) != 0);
      case LUA_TTABLE: {
        if (!lua_checkstack(lua_, 8)) return reply_.error("ERR reached lua stack limit");
        const int top = lua_gettop(lua_);
        write_table();
        return lua_settop(lua_, top);
      }
      default:
        return reply_.null();
    }
  }

 private:
  // As in Redis, redis.setresp() decides about the form, and not the client's protocol.
  void write_boolean(bool value) {
    if (context_of(lua_).protocol == resp::Protocol::kResp3) {
      reply_.boolean(value);
    } else if (value) {
      reply_.integer(1);
    } else {
      reply_.null();
    }
  }

  // Pushes the field if it has this type.
  bool has(const char* name, int type) {
    lua_pushstring(lua_, name);
    lua_rawget(lua_, -2);
    if (lua_type(lua_, -1) == type) return true;
    lua_pop(lua_, 1);
    return false;
  }

  void write_table() {
    if (has("err", LUA_TSTRING)) return reply_.error(string_at(lua_, -1));
    if (has("ok", LUA_TSTRING)) return reply_.simple(one_line(string_at(lua_, -1)));
    if (has("double", LUA_TNUMBER)) return reply_.double_value(lua_tonumber(lua_, -1));
    if (has("map", LUA_TTABLE)) return write_pairs(true);
    if (has("set", LUA_TTABLE)) return write_pairs(false);
    if (has("big_number", LUA_TSTRING)) {
      return reply_.big_number(one_line(string_at(lua_, -1)));
    }
    if (has("verbatim_string", LUA_TTABLE)) {
      if (has("string", LUA_TSTRING)) {
        lua_insert(lua_, -2);
        if (has("format", LUA_TSTRING)) return write_verbatim();
        lua_pop(lua_, 1);
      }
      lua_pop(lua_, 1);
    }
    write_array();
  }

  void write_verbatim() {
    std::string format(string_at(lua_, -1));
    format.resize(3, ' ');
    reply_.verbatim(format, string_at(lua_, -3));
  }

  void write_pairs(bool is_map) {
    size_t count = 0;
    for (lua_pushnil(lua_); lua_next(lua_, -2) != 0; lua_pop(lua_, 1)) ++count;
    is_map ? reply_.map(count) : reply_.set(count);
    for (lua_pushnil(lua_); !must_end() && lua_next(lua_, -2) != 0; lua_pop(lua_, 1)) {
      lua_pushvalue(lua_, -2);
      write();
      lua_pop(lua_, 1);
      if (is_map) write();
    }
  }

  // Writes the values up to the first nil.
  void write_array() {
    int count = 0;
    for (bool more = true; more; lua_pop(lua_, 1)) {
      lua_rawgeti(lua_, -1, count + 1);
      more = !lua_isnil(lua_, -1);
      if (more) ++count;
    }
    reply_.array(static_cast<size_t>(count));
    for (int i = 1; i <= count && !must_end(); ++i) {
      lua_rawgeti(lua_, -1, i);
      write();
      lua_pop(lua_, 1);
    }
  }

  lua_State* lua_;
  resp::ReplyWriter& reply_;
  const size_t bytes_max_;
};

}  // namespace

bool write_value(lua_State* lua, resp::ReplyWriter& reply, size_t bytes_max) {
  const resp::ReplyBuffer::Place before = reply.buffer().end();
  ValueWriter writer(lua, reply, bytes_max);
  writer.write();
  if (!writer.must_end()) return true;
  reply.buffer().cut_back(before);
  return false;
}

}  // namespace raftkv::lua
