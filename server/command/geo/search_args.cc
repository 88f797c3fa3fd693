#include "server/command/geo/search_args.h"

#include <fmt/format.h>

namespace raftkv::server::geo {
namespace {

constexpr char kNoSuchMember[] = "ERR could not decode requested zset member";

class SearchArgsParser {
 public:
  SearchArgsParser(Args args, Form form, bool may_store, const data::SortedSet& set)
      : args_(args), form_(form), may_store_(may_store), set_(set), words_(args.subspan(2)) {}

  std::expected<Search, std::string> read() {
    if (form_ == Form::kRadius || form_ == Form::kMember) {
      read_circle();
    } else if (form_ == Form::kSearchStore) {
      search_.destination = args_[1];
      words_ = args_.subspan(3);
    }
    while (error_.empty() && !words_.empty()) {
      const bool known =
          read_with_option() || read_order_or_count_option() || read_store_option() || read_area();
      if (!known) error_ = kSyntaxError;
    }
    if (error_.empty()) error_ = option_conflict_error();
    if (!error_.empty()) return std::unexpected(error_);
    return search_;
  }

 private:
  bool is_search() const { return form_ == Form::kSearch || form_ == Form::kSearchStore; }
  bool by_polygon() const { return !search_.area.vertices.empty(); }

  // If the next word is `name`, with `arguments` words after it, moves these to option_args_ and
  // returns true.
  bool consume_option(std::string_view name, size_t arguments = 0) {
    if (words_.size() <= arguments || !same_word(words_[0], name)) return false;
    option_args_ = words_.subspan(1, arguments);
    words_ = words_.subspan(1 + arguments);
    return true;
  }

  // Stores the parsed result in `value`. If parsing failed, records the error unless one is set.
  template <typename T>
  void assign_or_record_error(T& value, const std::expected<T, std::string>& parsed) {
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
      assign_or_record_error(search_.area.center, parse_point(words_[0], words_[1]));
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
    assign_or_record_error(area.radius, parse_length(words[0], "radius"));
    if (area.radius < 0 && error_.empty()) error_ = "ERR radius cannot be negative";
    assign_or_record_error(search_.unit, parse_unit(words[1]));
    area.radius *= search_.unit;
  }

  void read_box(Args words) {
    Area& area = search_.area;
    area.is_box = true;
    assign_or_record_error(area.width, parse_length(words[0], "width"));
    assign_or_record_error(area.height, parse_length(words[1], "height"));
    if ((area.width < 0 || area.height < 0) && error_.empty()) {
      error_ = "ERR height or width cannot be negative";
    }
    assign_or_record_error(search_.unit, parse_unit(words[2]));
    area.width *= search_.unit;
    area.height *= search_.unit;
  }

  // `count`: the word after BYPOLYGON. The coordinates follow in words_.
  void read_polygon(std::string_view count) {
    const auto size = parse_integer(count);
    if (!size) {
      error_ = "ERR invalid number of vertices";
    } else if (*size < 3 || static_cast<uint64_t>(*size) > words_.size() / 2) {
      error_ = "ERR GEOSEARCH BYPOLYGON must have at least 3 vertices";
    } else {
      std::vector<Point> vertices(static_cast<size_t>(*size));
      for (Point& vertex : vertices) {
        assign_or_record_error(vertex, parse_point(words_[0], words_[1]));
        words_ = words_.subspan(2);
      }
      search_.area = polygon_of(std::move(vertices));
    }
  }

  // Each read_*() below consumes the next option if it is one that it knows, and then returns true.

  bool read_with_option() {
    if (consume_option("WITHDIST")) return search_.with_distance = true;
    if (consume_option("WITHHASH")) return search_.with_hash = true;
    if (consume_option("WITHCOORD")) return search_.with_point = true;
    return false;
  }

  bool read_order_or_count_option() {
    if (consume_option("ANY")) return search_.any = true;
    if (consume_option("ASC")) {
      search_.order = Order::kNearest;
    } else if (consume_option("DESC")) {
      search_.order = Order::kFarthest;
    } else if (consume_option("COUNT", 1)) {
      const auto count = parse_integer(option_args_[0]);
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

  bool read_store_option() {
    if (!may_store_) return false;
    if (is_search()) return consume_option("STOREDIST") && (search_.store_distance = true);
    const bool store = consume_option("STORE", 1);
    if (!store && !consume_option("STOREDIST", 1)) return false;
    search_.destination = option_args_[0];
    search_.store_distance = !store;
    return true;
  }

  bool read_area() {
    if (!is_search()) return false;
    const bool has_other_area = from_point_ || from_member_ || by_radius_ || by_box_;
    if (!has_other_area && words_.size() > 2 && consume_option("BYPOLYGON", 1)) {
      read_polygon(option_args_[0]);
      return true;
    }
    if (by_polygon()) return false;
    if (!from_point_ && consume_option("FROMMEMBER", 1)) {
      read_member(option_args_[0]);
      return from_member_ = true;
    }
    if (!from_member_ && consume_option("FROMLONLAT", 2)) {
      assign_or_record_error(search_.area.center, parse_point(option_args_[0], option_args_[1]));
      return from_point_ = true;
    }
    if (!by_box_ && consume_option("BYRADIUS", 2)) {
      read_radius(option_args_);
      return by_radius_ = true;
    }
    if (!by_radius_ && consume_option("BYBOX", 3)) {
      read_box(option_args_);
      return by_box_ = true;
    }
    return false;
  }

  std::string option_conflict_error() const {
    if (search_.destination && (search_.with_distance || search_.with_hash || search_.with_point)) {
      return fmt::format("ERR {} is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
                         is_search() ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS");
    }
    if (is_search() && !by_polygon() && !from_member_ && !from_point_) {
      return fmt::format("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for {}",
                         args_[0]);
    }
    if (is_search() && !by_polygon() && !by_radius_ && !by_box_) {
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
  Args option_args_;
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
  return SearchArgsParser(args, form, may_store, set).read();
}

}  // namespace raftkv::server::geo
