// The latest messages of a stream's producers, by which XADD IDMP recognizes a retry. They are in
// the stream's second tree; a stream that has never used them has no record for them.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "storage/data/btree/btree.h"
#include "storage/data/primitives/stream_id.h"

namespace raftkv::data {

class StreamProducers {
 public:
  class Editor;
  // Redis's upper limits for State::duration_s and State::messages_max.
  static constexpr uint64_t kDurationMaxS = 86'400;
  static constexpr uint64_t kMessagesMax = 10'000;

  struct State {
    uint64_t duration_s = 100;    // how long a message is remembered
    uint64_t messages_max = 100;  // of each producer
    uint64_t added = 0;
    uint64_t duplicates = 0;

    friend bool operator==(const State&, const State&) = default;
  };
  struct Message {
    std::string_view producer;
    std::string_view name;  // Redis's "idempotent ID"
    StreamId id;            // of the entry, which may be gone
  };

  // Derives the idempotent ID for XADD IDMPAUTO: a hash of the field-value pairs, in any order.
  static std::string idempotent_id_from_content(std::span<const std::string_view> fields);

  explicit StreamProducers(const BTree& rest) : metadata_tree_(rest) {}

  State state() const;
  bool used() const { return state() != State{} || size() != 0; }
  // find(), size() and count() include expired messages that are not erased yet.
  std::optional<StreamId> find(std::string_view producer, std::string_view name) const;
  uint64_t size() const;
  uint64_t count(std::string_view producer) const;
  // The messages of a producer are together, the oldest first. Valid until the stream changes.
  Message at(uint64_t rank) const;

 private:
  const BTree& metadata_tree_;
};

class StreamProducers::Editor : public StreamProducers {
 public:
  Editor(BTree& rest, LazyFreeQueue& lazy_free)
      : StreamProducers(rest), metadata_tree_(rest), lazy_free_(lazy_free) {}

  void set_state(const State& state);
  // Remembers a message, replacing one with the same producer and name. Else, if the producer has
  // messages_max already, evicts its oldest.
  void add(const Message& message);
  // `message` may be a result of at().
  void erase(const Message& message);
  void clear();

 private:
  BTree& metadata_tree_;
  LazyFreeQueue& lazy_free_;
};

}  // namespace raftkv::data
