// The nodes of a stream in an RDB file: listpacks of up to 100 entries each.
//
//   entries | deleted ones | number of names | names | 0
//   for each entry: flags | ms | seq | number of fields | name and value of each | elements so far
//
// The ID of an entry is stored as the difference to the node's ID. An entry with the flag
// kSameNames has the field names of the node, and stores only values.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "storage/data/type/stream.h"
#include "storage/snapshot/format/listpack.h"

namespace raftkv::storage {

class StreamNodeWriter {
 public:
  // `names`: the field names of the node, one after the other (Stream::names()).
  StreamNodeWriter(data::StreamId id, std::string_view names);

  // True if Redis would begin another node for this entry.
  bool is_full_for(const data::Stream::Iterator& entry) const;
  void add(const data::Stream::Iterator& entry);
  std::string finish();

 private:
  void append(uint64_t number);

  data::StreamId id_;
  std::string names_;
  uint64_t name_count_ = 0;
  uint8_t entries_ = 0;
  ListpackWriter elements_;
};

class StreamNodeReader {
 public:
  StreamNodeReader(data::StreamId id, std::string_view listpack);

  // Reads what is before the entries. False if it is damaged; then no other method may be called.
  [[nodiscard]] bool read_head();
  // Adds the entries to the stream. False if they are damaged, or not in the order of their IDs.
  [[nodiscard]] bool read_entries(data::Stream::Builder& stream);

 private:
  bool number(uint64_t& value);
  bool skip(uint64_t elements);
  bool read_entry(data::Stream::Builder& stream);
  bool read_fields(bool same_names, uint64_t fields, data::NewEntry& entry);

  data::StreamId id_;
  size_t bytes_;
  ListpackReader elements_;
  uint64_t entries_ = 0;  // that are not deleted
  uint64_t name_count_ = 0;
  std::string names_;
  uint64_t shared_name_count_ = 0;  // how many leading names equal the stream's shared names
};

}  // namespace raftkv::storage
