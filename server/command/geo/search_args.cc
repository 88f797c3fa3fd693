#include "server/command/geo/search_args.h"

#include <fmt/format.h>

namespace raftkv::server::geo {
namespace {

constexpr char kNoSuchMember[] = "ERR could not decode requested zset member";

class Reader {
 public:
  Reader(Args args, Form form, bool may_store, const data::SortedSet& set)
      : args_(args), form_(form), may_store_(may_store), set_(set), words_(args.subspan(2)) {}

  std::expected<Search, std::string> read() {
    if (form_ == Form::kRadius || form_ == Form::kMember) {
      read_circle();
    } else if (form_ == Form::kSearchStore) {
      search_.destination = args_[1];
      words_ = args_.subspan(3);
    }
    while (error_.empty() && !words_.empty()) {
      const bool known = read_shown() || read_chosen() || read_stored() || read_area();
      if (!known) error_ = kSyntaxError;
    }
    if (error_.empty()) error_ = contradiction();
    if (!error_.empty()) return std::unexpected(error_);
    return search_;
  }

 private:
  bool is_search() const { return form_ == Form::kSearch || form_ == Form::kSearchStore; }

  // If the next word is `name`, with `arguments` words after it, moves these to taken_ and returns
  // true.
  bool take(std::string_view name, size_t arguments = 0) {
    if (words_.size() <= arguments || !same_word(words_[0], name)) return false;
    taken_ = words_.subspan(1, arguments);
    words_ = words_.subspan(1 + arguments);
    return true;
  }

  // Stores the parsed result in `value`. If parsing failed, records the error unless one is set.
  template <typename T>
  void keep(T& value, const std::expected<T, std::string>& parsed) {
    if (parsed) {
      value = *parsed;
    } else if (error_.empty()) {
      error_ = parsed.error();
    }
  }

  // Reads what GEORADIUS and GEORADIUSBYMEMBER have before their options.
  void read_circle() {
    const size_t center = form_ == Form::kRadius ? 2 : 1;
    if (form_ == Form::kRadius) {
      keep(search_.area.center, parse_point(words_[0], words_[1]));
    } else {
      read_member(words_[0]);
    }
    // Without a set there is no member to search around, and Redis does not check the radius.
    if (form_ == Form::kRadius || set_.size() > 0) read_radius(words_.subspan(center, 2));
    words_ = words_.subspan(center + 2);
  }

  void read_member(std::string_view member) {
    if (set_.size() == 0) return;
    const auto point = point_of(set_, member);
    if (point) {
      search_.area.center = *point;
    } else if (error_.empty()) {
      error_ = kNoSuchMember;
    }
  }

  std::expected<double, std::string> parse_length(std::string_view text, std::string_view name) {
    const auto length = data::parse_score(text);
    if (length) return *length;
    return std::unexpected(fmt::format("ERR need numeric {}", name));
  }

  void read_radius(Args words) {
    Area& area = search_.area;
    keep(area.radius, parse_length(words[0], "radius"));
    if (area.radius < 0 && error_.empty()) error_ = "ERR radius cannot be negative";
    keep(search_.unit, parse_unit(words[1]));
    area.radius *= search_.unit;
  }

  void read_box(Args words) {
    Area& area = search_.area;
    area.is_box = true;
    keep(area.width, parse_length(words[0], "width"));
    keep(area.height, parse_length(words[1], "height"));
    if ((area.width < 0 || area.height < 0) && error_.empty()) {
      error_ = "ERR height or width cannot be negative";
    }
    keep(search_.unit, parse_unit(words[2]));
    area.width *= search_.unit;
    area.height *= search_.unit;
  }

  // Each read_*() below consumes the next option if it is one that it knows, and then returns true.

  bool read_shown() {
    if (take("WITHDIST")) return search_.with_distance = true;
    if (take("WITHHASH")) return search_.with_hash = true;
    if (take("WITHCOORD")) return search_.with_point = true;
    return false;
  }

  bool read_chosen() {
    if (take("ANY")) return search_.any = true;
    if (take("ASC")) {
      search_.order = Order::kNearest;
    } else if (take("DESC")) {
      search_.order = Order::kFarthest;
    } else if (take("COUNT", 1)) {
      const auto count = parse_integer(taken_[0]);
      if (!count) {
        error_ = kNotAnInteger;
      } else if (*count <= 0) {
        error_ = "ERR COUNT must be > 0";
      } else {
        search_.count = static_cast<uint64_t>(*count);
      }
    } else {
      return false;
    }
    return true;
  }

  bool read_stored() {
    if (!may_store_) return false;
    if (is_search()) return take("STOREDIST") && (search_.store_distance = true);
    const bool store = take("STORE", 1);
    if (!store && !take("STOREDIST", 1)) return false;
    search_.destination = taken_[0];
    search_.store_distance = !store;
    return true;
  }

  bool read_area() {
    if (!is_search()) return false;
    if (!from_point_ && take("FROMMEMBER", 1)) {
      read_member(taken_[0]);
      return from_member_ = true;
    }
    if (!from_member_ && take("FROMLONLAT", 2)) {
      keep(search_.area.center, parse_point(taken_[0], taken_[1]));
      return from_point_ = true;
    }
    if (!by_box_ && take("BYRADIUS", 2)) {
      read_radius(taken_);
      return by_radius_ = true;
    }
    if (!by_radius_ && take("BYBOX", 3)) {
      read_box(taken_);
      return by_box_ = true;
    }
    return false;
  }

  std::string contradiction() const {
    if (search_.destination && (search_.with_distance || search_.with_hash || search_.with_point)) {
      return fmt::format("ERR {} is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
                         is_search() ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS");
    }
    if (is_search() && !from_member_ && !from_point_) {
      return fmt::format("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for {}",
                         args_[0]);
    }
    if (is_search() && !by_radius_ && !by_box_) {
      return fmt::format("ERR exactly one of BYRADIUS and BYBOX can be specified for {}", args_[0]);
    }
    if (search_.any && search_.count == 0) return "ERR the ANY argument requires COUNT argument";
    return "";
  }

  const Args args_;
  const Form form_;
  const bool may_store_;
  const data::SortedSet& set_;
  Args words_;  // not read yet
  Args taken_;
  Search search_;
  std::string error_;
  bool from_point_ = false;
  bool from_member_ = false;
  bool by_radius_ = false;
  bool by_box_ = false;
};

}  // namespace

std::expected<Search, std::string> parse_search(Args args, Form form, bool may_store,
                                                const data::SortedSet& set) {
  return Reader(args, form, may_store, set).read();
}

}  // namespace raftkv::server::geo
