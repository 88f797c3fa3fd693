// INCREX: an increment with bounds and a TTL, as rate limiters need it.

#include <fmt/format.h>

#include <algorithm>
#include <limits>

#include "server/command/args/args.h"
#include "server/command/strings/handlers.h"
#include "server/command/strings/ttl_option.h"

namespace raftkv::server::strings {
namespace {

struct IncrexCall {
  bool by_float = false;
  std::optional<std::string_view> by;
  std::optional<std::string_view> lower;
  std::optional<std::string_view> upper;
  bool saturate = false;
  TtlOption ttl_option = TtlOption::kNone;
  std::string_view time;
  bool ttl_only_if_absent = false;  // ENX
};

// Empty if the words are not options, or if one comes twice.
std::optional<IncrexCall> parse_increx(Args words) {
  IncrexCall call;
  for (size_t i = 0; i < words.size(); ++i) {
    const std::string_view word = words[i];
    const bool more = i + 1 < words.size();
    const TtlOption kind = ttl_option_named(word);
    if (more && !call.by && (same_word(word, "BYINT") || same_word(word, "BYFLOAT"))) {
      call.by_float = same_word(word, "BYFLOAT");
      call.by = words[++i];
    } else if (more && !call.lower && same_word(word, "LBOUND")) {
      call.lower = words[++i];
    } else if (more && !call.upper && same_word(word, "UBOUND")) {
      call.upper = words[++i];
    } else if (!call.saturate && same_word(word, "SATURATE")) {
      call.saturate = true;
    } else if (!call.ttl_only_if_absent && same_word(word, "ENX")) {
      call.ttl_only_if_absent = true;
    } else if (call.ttl_option == TtlOption::kNone &&
               (kind == TtlOption::kPersist || (more && takes_time(kind)))) {
      call.ttl_option = kind;
      if (takes_time(kind)) call.time = words[++i];
    } else {
      return std::nullopt;
    }
  }
  if (call.ttl_only_if_absent && call.ttl_option == TtlOption::kPersist) return std::nullopt;
  return call;
}

// IntegerArithmetic and FloatArithmetic are the arithmetic of INCREX BYINT and BYFLOAT. In `Sum`,
// adding two Numbers is exact (128 bits) or overflows to infinity, so an overflow can be detected.
struct IntegerArithmetic {
  using Number = int64_t;
  __extension__ using Sum = __int128;
  static constexpr char kEvent[] = "incrby";
  static constexpr char kInvalid[] = "is not an integer or out of range";
  static constexpr char kOverflow[] = "ERR applied increment would overflow";

  static std::optional<Number> parse(std::string_view text) { return parse_integer(text); }
  static std::string text(Number number) { return std::to_string(number); }
  static void reply(resp::ReplyWriter& reply, Number number) { reply.integer(number); }
};

struct FloatArithmetic {
  using Number = long double;
  using Sum = long double;
  static constexpr char kEvent[] = "incrbyfloat";
  static constexpr char kInvalid[] = "is not a valid float";
  static constexpr char kOverflow[] = "ERR applied increment would be Infinity";

  static std::optional<Number> parse(std::string_view text) { return parse_long_double(text); }
  static std::string text(Number number) { return format_long_double(number); }
  // Writes the long double as text itself: ReplyWriter::double_value() would round it to a double.
  static void reply(resp::ReplyWriter& reply, Number number) {
    if (reply.protocol() == resp::Protocol::kResp2) return reply.bulk(text(number));
    reply.buffer().text().append(",").append(text(number)).append("\r\n");
  }
};

template <typename By>
class Increx {
 public:
  Increx(DataContext& context, const IncrexCall& call) : context_(context), call_(call) {}

  void run() {
    if (!read_numbers() || !read_expiry()) return;
    const data::Entry* entry = lookup_write(context_, context_.args[1]);
    if (!string_or_reply(context_, entry)) return;
    data::IntBuffer buffer;
    Number value = 0;
    if (entry && !read(data::string_of(*entry, buffer), "value", value)) return;
    if (!fits(value)) return context_.reply.error("ERR value cannot be Infinity");
    const Sum sum = Sum{value} + by_;
    const Sum result = std::clamp<Sum>(sum, lower_, upper_);
    if (result != sum && !call_.saturate) return reply(value, 0);
    if (!fits(result) || !fits(result - value)) return context_.reply.error(By::kOverflow);
    store(entry, By::text(static_cast<Number>(result)));
    reply(static_cast<Number>(result), static_cast<Number>(result - value));
  }

 private:
  using Number = typename By::Number;
  using Sum = typename By::Sum;
  using Limits = std::numeric_limits<Number>;

  static bool fits(Sum sum) { return sum >= Limits::lowest() && sum <= Limits::max(); }

  // The functions that return a bool are false after an error reply.
  bool refuse(std::string_view error) {
    context_.reply.error(error);
    return false;
  }
  bool read(std::optional<std::string_view> text, const char* name, Number& number) {
    const std::optional<Number> given = text ? By::parse(*text) : number;
    if (given) number = *given;
    return given || refuse(fmt::format("ERR {} {}", name, By::kInvalid));
  }
  bool read_numbers() {
    if (!read(call_.by, "Increment", by_)) return false;
    if (!fits(by_)) return refuse("ERR BYFLOAT increment cannot be Infinity");
    if (!read(call_.lower, "LBOUND", lower_) || !read(call_.upper, "UBOUND", upper_)) return false;
    return lower_ <= upper_ || refuse("ERR LBOUND can't be greater than UBOUND");
  }
  bool read_expiry() {
    if (call_.ttl_option == TtlOption::kPersist) expiry_ = data::kNoExpiry;
    if (!takes_time(call_.ttl_option)) {
      return !call_.ttl_only_if_absent || refuse("ERR ENX flag requires an expiration");
    }
    expiry_ = expiry_or_reply(context_, call_.ttl_option, call_.time, "increx");
    return expiry_.has_value();
  }

  void store(const data::Entry* entry, std::string_view text) {
    const std::string_view key = context_.args[1];
    const data::TimeMs before = entry ? data::expiry_of(*entry) : data::kNoExpiry;
    const bool keeps = !expiry_ || (call_.ttl_only_if_absent && before != data::kNoExpiry);
    const data::TimeMs expiry = keeps ? before : *expiry_;
    if (!keeps && expiry != data::kNoExpiry && expiry <= context_.clock.due_until()) {
      erase_live(context_, key);
      return;
    }
    notify_value_set(context_, EventClass::kString, By::kEvent, key, entry);
    context_.keyspace.set_string(key, text, expiry);
    if (keeps || (expiry == data::kNoExpiry && before == data::kNoExpiry)) return;
    context_.notify(EventClass::kGeneric, expiry == data::kNoExpiry ? "persist" : "expire", key);
  }
  void reply(Number value, Number increment) {
    context_.reply.array(2);
    By::reply(context_.reply, value);
    By::reply(context_.reply, increment);
  }

  DataContext& context_;
  const IncrexCall& call_;
  Number by_ = 1;
  Number lower_ = Limits::lowest();
  Number upper_ = Limits::max();
  std::optional<data::TimeMs> expiry_;  // empty: the key keeps its TTL
};

}  // namespace

void increx(DataContext& context) {
  const auto call = parse_increx(context.args.subspan(2));
  if (!call) return context.reply.error(kSyntaxError);
  call->by_float ? Increx<FloatArithmetic>(context, *call).run()
                 : Increx<IntegerArithmetic>(context, *call).run();
}

}  // namespace raftkv::server::strings
