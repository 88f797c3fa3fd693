// Appends the events of an item to one change stream, and keeps the stream within its limit. The
// log gets ordinary XADD and XTRIM commands, so a replay needs no rules. Main thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>

#include "server/replica/execute/change_collector.h"
#include "server/replica/execute/item.h"

namespace raftkv::server {

// Empty if a change stream may have the consumer groups of `stream`; else the error.
std::string validate_change_groups(const data::Stream& stream);

class ChangeWriter {
 public:
  ChangeWriter(Item& item, StateMachine& state, const ChangeRule& rule);

  // Stops the item if it would exceed a limit of the stream. `of_client`: the changes are neither
  // active expiry nor eviction, which no limit may stop.
  void write(const StreamChanges& changes, bool of_client);
  // Appends `start` or `end`.
  void write_marker(std::string_view op);
  // Drops old events until the stream is within its limit, as far as KEEP allows.
  void trim();

 private:
  data::Stream stream() const { return stream_of(rule_, state_.databases()); }
  bool is_full() const { return stream().entries_memory() > rule_.bytes_max; }
  void check_groups(const StreamChanges& changes);
  void append_gap(std::string_view group, uint64_t through);
  void append_change(const KeyChange& change, size_t left, bool omits_value);
  void append(Args fields);
  void append(std::initializer_list<std::string_view> fields) { append(Args(fields)); }
  void run(std::initializer_list<std::string_view> words);

  Item& item_;
  StateMachine& state_;
  const ChangeRule& rule_;
  data::StreamId last_id_;
};

}  // namespace raftkv::server
