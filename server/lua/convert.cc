// Converts replies to Lua values and Lua values to replies, by Redis's rules.

#include <charconv>
#include <string>

#include "server/lua/context.h"
#include "server/lua/string_builder.h"

namespace raftkv::lua {
namespace {

template <typename Number>
Number parse_reply_number(std::string_view line) {
  Number value = 0;
  std::from_chars(line.data(), line.data() + line.size(), value);
  return value;
}

// Replaces the value at the top by a table {name = value}.
void wrap_in_table(lua_State* lua, const char* name) {
  lua_createtable(lua, 0, 1);
  lua_insert(lua, -2);
  lua_setfield(lua, -2, name);
}

// Reads the buffer piece by piece, so that the long strings that it holds are not copied twice. A
// line never spans two pieces.
class ReplyReader {
 public:
  ReplyReader(lua_State* lua, resp::ReplyBuffer& reply) : lua_(lua), reply_(reply) {}

  // Pushes the next reply. The result of lua_checkstack() is ignored, because no command's reply is
  // nested deeply.
  void push() {
    lua_checkstack(lua_, 8);
    const char mark = piece().front();
    const std::string_view line = consume_reply_line().substr(1);
    switch (mark) {
      case '-':
        push_error(lua_, line);
        lua_pushboolean(lua_, 1);
        return lua_setfield(lua_, -2, "ignore_error_stats_update");
      case '+':
        push_string(lua_, line);
        return wrap_in_table(lua_, "ok");
      case ':':
        return lua_pushnumber(lua_, static_cast<lua_Number>(parse_reply_number<int64_t>(line)));
      case '$':
      case '*':
        if (line.starts_with('-')) return lua_pushboolean(lua_, 0);
        return mark == '$' ? push_bulk(parse_reply_number<size_t>(line))
                           : push_array(parse_reply_number<int>(line));
      case '%':
      case '~':
        return push_pairs(parse_reply_number<int>(line), mark == '%');
      case '=':
        return push_verbatim(parse_reply_number<size_t>(line));
      case '#':
        return lua_pushboolean(lua_, line == "t");
      case ',':
        lua_pushnumber(lua_, parse_reply_number<double>(line));
        return wrap_in_table(lua_, "double");
      case '(':
        push_string(lua_, line);
        return wrap_in_table(lua_, "big_number");
      default:  // '_'
        return lua_pushnil(lua_);
    }
  }

 private:
  // What is left of the current piece, or else the next one.
  std::string_view piece() {
    if (piece_.empty()) {
      reply_.drop_front(piece_bytes_);
      piece_ = reply_.front();
      piece_bytes_ = piece_.size();
    }
    return piece_;
  }
  // Takes up to `bytes`, but not more than one piece.
  std::string_view consume_bytes(size_t bytes) {
    const std::string_view taken = piece().substr(0, bytes);
    piece_.remove_prefix(taken.size());
    return taken;
  }
  std::string_view consume_reply_line() {
    const std::string_view line = consume_bytes(piece().find(resp::kCrlf));
    consume_bytes(resp::kCrlf.size());
    return line;
  }

  void push_bulk(size_t bytes) {
    if (piece().size() >= bytes) {
      push_string(lua_, consume_bytes(bytes));
    } else {
      StringBuilder whole(lua_);
      whole.reserve(bytes);
      while (whole.view().size() < bytes) whole.add(consume_bytes(bytes - whole.view().size()));
      whole.push();
    }
    consume_bytes(resp::kCrlf.size());
  }

  void push_array(int count) {
    lua_createtable(lua_, count, 0);
    for (int i = 1; i <= count; ++i) {
      spend_on_lookup(lua_);
      push();
      lua_rawseti(lua_, -2, i);
    }
  }

  // Pushes {map = {key = value}} or {set = {member = true}}.
  void push_pairs(int count, bool is_map) {
    lua_createtable(lua_, 0, count);
    for (int i = 0; i < count; ++i) {
      spend_on_lookup(lua_);
      push();
      is_map ? push() : lua_pushboolean(lua_, 1);
      lua_rawset(lua_, -3);
    }
    wrap_in_table(lua_, is_map ? "map" : "set");
  }

  void push_verbatim(size_t bytes) {
    constexpr size_t kFormatBytes = 3;  // a colon follows
    lua_createtable(lua_, 0, 2);
    push_string(lua_, consume_bytes(kFormatBytes + 1).substr(0, kFormatBytes));
    lua_setfield(lua_, -2, "format");
    push_bulk(bytes - kFormatBytes - 1);
    lua_setfield(lua_, -2, "string");
    wrap_in_table(lua_, "verbatim_string");
  }

  lua_State* const lua_;
  resp::ReplyBuffer& reply_;
  std::string_view piece_;
  size_t piece_bytes_ = 0;  // of the whole piece, which is still at the front of the buffer
};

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

  // True if the reply has exceeded its size limit. Nested tables that each refer to the next one
  // twice need little memory, but expand to an exponentially large reply.
  bool too_long() const { return reply_.buffer().size() > bytes_max_; }

  // Writes the value at the top of the stack, and leaves it there.
  void write() {
    spend_on_lookup(lua_);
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
  bool push_field_if_type(const char* name, int type) {
    lua_pushstring(lua_, name);
    lua_rawget(lua_, -2);
    if (lua_type(lua_, -1) == type) return true;
    lua_pop(lua_, 1);
    return false;
  }

  void write_table() {
    if (push_field_if_type("err", LUA_TSTRING)) return reply_.error(string_at(lua_, -1));
    if (push_field_if_type("ok", LUA_TSTRING)) return reply_.simple(one_line(string_at(lua_, -1)));
    if (push_field_if_type("double", LUA_TNUMBER))
      return reply_.double_value(lua_tonumber(lua_, -1));
    if (push_field_if_type("map", LUA_TTABLE)) return write_pairs(true);
    if (push_field_if_type("set", LUA_TTABLE)) return write_pairs(false);
    if (push_field_if_type("big_number", LUA_TSTRING)) {
      return reply_.big_number(one_line(string_at(lua_, -1)));
    }
    if (push_field_if_type("verbatim_string", LUA_TTABLE)) {
      if (push_field_if_type("string", LUA_TSTRING)) {
        lua_insert(lua_, -2);
        if (push_field_if_type("format", LUA_TSTRING)) return write_verbatim();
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
    pin_table_pairs(lua_);  // write() restores the stack
    size_t count = 0;
    for (lua_pushnil(lua_); next_pair(lua_); lua_pop(lua_, 1)) ++count;
    is_map ? reply_.map(count) : reply_.set(count);
    for (lua_pushnil(lua_); !too_long() && next_pair(lua_); lua_pop(lua_, 1)) {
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
      spend_on_lookup(lua_);
      lua_rawgeti(lua_, -1, count + 1);
      more = !lua_isnil(lua_, -1);
      if (more) ++count;
    }
    reply_.array(static_cast<size_t>(count));
    for (int i = 1; i <= count && !too_long(); ++i) {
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

void push_error(lua_State* lua, std::string_view text) {
  push_string(lua, text);
  wrap_in_table(lua, "err");
}

bool push_reply(lua_State* lua, resp::ReplyBuffer& reply) {
  const bool is_error = reply.front().starts_with('-');
  ReplyReader(lua, reply).push();
  reply.clear();
  return is_error;
}

bool write_value(lua_State* lua, resp::ReplyWriter& reply, size_t bytes_max) {
  ValueWriter writer(lua, reply, bytes_max);
  writer.write();
  return !writer.too_long();
}

}  // namespace raftkv::lua
