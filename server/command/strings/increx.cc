// INCREX: an increment with bounds and a TTL, as rate limiters need it.

#include <fmt/format.h>

#include <algorithm>

#include "base/math/portable_float.h"
#include "server/command/args/args.h"
#include "server/command/strings/handlers.h"
#include "server/command/strings/ttl_option.h"

namespace raftkv::server::strings {
namespace {

struct IncrexCall {
  std::optional<bool> must_exist;  // true for XX, false for NX
  bool by_float = false;
  std::optional<std::string_view> by;
  std::optional<std::string_view> lower;
  std::optional<std::string_view> upper;
  bool saturate = false;
  TtlOption ttl_option = TtlOption::kNone;
  std::string_view time;
  bool ttl_only_if_absent = false;  // ENX
};

// No option may come twice.
IncrexCall read_increx(ArgReader& in) {
  constexpr Keyword<bool> kExistence[] = {{"NX", false}, {"XX", true}};
  IncrexCall call;
  while (in.more()) {
    if (!call.must_exist && (call.must_exist = in.keyword(kExistence))) continue;
    if (!call.by && (in.option("BYINT") || in.flag("BYFLOAT", call.by_float))) {
      call.by = in.word();
    } else if (!call.lower && in.option("LBOUND")) {
      call.lower = in.word();
    } else if (!call.upper && in.option("UBOUND")) {
      call.upper = in.word();
    } else if (!call.saturate && in.option("SATURATE")) {
      call.saturate = true;
    } else if (!call.ttl_only_if_absent && in.option("ENX")) {
      call.ttl_only_if_absent = true;
    } else {
      if (call.ttl_option != TtlOption::kNone) in.fail(kSyntaxError);
      call.ttl_option = in.choice(kTtlOptions);
      if (takes_time(call.ttl_option)) call.time = in.word();
    }
  }
  if (call.ttl_option == TtlOption::kKeep ||
      (call.ttl_only_if_absent && call.ttl_option == TtlOption::kPersist)) {
    in.fail(kSyntaxError);
  }
  return call;
}

// IntegerArithmetic and FloatArithmetic are the arithmetic of INCREX BYINT and BYFLOAT. In `Sum`,
// adding two Numbers is exact (128 bits) or overflows to infinity, so an overflow can be detected.
struct IntegerArithmetic {
  using Number = int64_t;
  __extension__ using Sum = __int128;
  static constexpr Number kMin = INT64_MIN;
  static constexpr Number kMax = INT64_MAX;
  static constexpr char kEvent[] = "incrby";
  static constexpr char kInvalid[] = "is not an integer or out of range";
  static constexpr char kOverflow[] = "ERR applied increment would overflow";

  static Sum add(Sum a, Sum b) { return a + b; }
  static std::optional<Number> parse(std::string_view text) { return parse_integer(text); }
  static std::string text(Number number) { return std::to_string(number); }
  static void reply(resp::ReplyWriter& reply, Number number) { reply.integer(number); }
};

struct FloatArithmetic {
  using Number = long double;
  using Sum = long double;
  static constexpr Number kMin = -kExtendedMax;
  static constexpr Number kMax = kExtendedMax;
  static constexpr char kEvent[] = "incrbyfloat";
  static constexpr char kInvalid[] = "is not a valid float";
  static constexpr char kOverflow[] = "ERR applied increment would be Infinity";

  static Sum add(Sum a, Sum b) { return add_extended(a, b); }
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

  void run(ArgReader& in) {
    check_arguments(in);
    if (in.failed()) return context_.reply.error(in.error());
    const data::Entry* entry = lookup_write(context_, context_.args[1]);
    if (!string_or_reply(context_, entry)) return;
    data::IntBuffer buffer;
    const Number value = entry ? number_of(in, data::string_of(*entry, buffer), "value") : 0;
    if (!fits(value)) in.fail("ERR value cannot be Infinity");
    if (in.failed()) return context_.reply.error(in.error());
    if (call_.must_exist && *call_.must_exist != (entry != nullptr)) return reply(value, 0);
    const Sum sum = By::add(value, by_);
    const Sum result = std::clamp<Sum>(sum, lower_, upper_);
    if (result != sum && !call_.saturate) return reply(value, 0);
    const Sum applied = By::add(result, -Sum{value});
    if (!fits(result) || !fits(applied)) return context_.reply.error(By::kOverflow);
    store(entry, By::text(static_cast<Number>(result)));
    reply(static_cast<Number>(result), static_cast<Number>(applied));
  }

 private:
  using Number = typename By::Number;
  using Sum = typename By::Sum;

  static bool fits(Sum sum) { return sum >= By::kMin && sum <= By::kMax; }

  static Number number_of(ArgReader& in, std::string_view text, const char* name) {
    const std::optional<Number> number = By::parse(text);
    if (!number) in.fail(fmt::format("ERR {} {}", name, By::kInvalid));
    return number.value_or(0);
  }
  void check_arguments(ArgReader& in) {
    if (call_.by) by_ = number_of(in, *call_.by, "Increment");
    if (!fits(by_)) in.fail("ERR BYFLOAT increment cannot be Infinity");
    if (call_.lower) lower_ = number_of(in, *call_.lower, "LBOUND");
    if (call_.upper) upper_ = number_of(in, *call_.upper, "UBOUND");
    if (lower_ > upper_) in.fail("ERR LBOUND can't be greater than UBOUND");
    if (call_.ttl_option != TtlOption::kNone) {
      expiry_ = expiry_from_option(in, context_, call_.ttl_option, call_.time, "increx");
    } else if (call_.ttl_only_if_absent) {
      in.fail("ERR ENX flag requires an expiration");
    }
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
  Number lower_ = By::kMin;
  Number upper_ = By::kMax;
  std::optional<data::TimeMs> expiry_;  // empty: the key keeps its TTL
};

}  // namespace

void increx(DataContext& context) {
  ArgReader in(context.args, 2);
  const IncrexCall call = read_increx(in);
  if (call.must_exist.has_value() && !context.require_version(3)) return;
  call.by_float ? Increx<FloatArithmetic>(context, call).run(in)
                : Increx<IntegerArithmetic>(context, call).run(in);
}

}  // namespace raftkv::server::strings
