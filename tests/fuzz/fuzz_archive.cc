// Gives arbitrary bytes to the parsers of an archive: as a segment, as the name of one, and as a
// location. What a parser accepts must be what the writer would have written.
//
// Input: one byte that chooses the parser, then its text.
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>
#include <vector>

#include "storage/archive/location.h"
#include "storage/archive/segment.h"
#include "storage/snapshot/format/crc64.h"
#include "tests/fuzz/seeds.h"

namespace {

using namespace raftkv::storage;  // NOLINT(google-build-using-namespace): a program of one file
using raftkv::fuzz::require;

enum Parser : uint8_t { kClosedSegment, kOpenSegment, kRecord, kName, kLocation, kParsers };

const std::string kCluster(40, 'c');
constexpr uint64_t kFirst = 7;
constexpr uint64_t kLast = 9;

void check_segment(std::string_view bytes, bool open) {
  const Segment segment{kFirst, open ? kReadToEndOfFile : kLast, open, "path"};
  std::string written = segment_header(kCluster);
  uint64_t next = kFirst;
  const auto read = read_segment(segment, bytes, kCluster, [&](const raftkv::raft::Entry& entry) {
    require(entry.index == next++, "entries are consecutive");
    append_archive_record(entry, written);
    return true;
  });
  require(next == kFirst || bytes.starts_with(written), "the entries are those of the file");
  require(open || read.has_value() == (next > kLast), "a closed segment is whole, or an error");
  require(read || read.error().text.starts_with("path "), "an error names the file");
}

// Corrects the checksum, which would otherwise stop almost all inputs.
void check_record(std::string record) {
  uint64_t checksum = 0;
  if (record.size() < sizeof checksum) return;
  checksum = crc64(0, std::string_view(record).substr(sizeof checksum));
  std::memcpy(record.data(), &checksum, sizeof checksum);
  check_segment(segment_header(kCluster) + record, /*open=*/true);
}

void check_name(std::string_view name) {
  const auto segment = parse_segment_name("", name);
  if (!segment) return;
  require(segment->first != 0 && segment->first <= segment->last, "a segment has entries");
  require(name == segment_name(segment->first, segment->open ? 0 : segment->last),
          "a segment has one name");
}

void check_location(const std::string& text) {
  const auto location = Location::parse(text);
  if (!location || !location->is_remote()) return;
  require(!location->argument().starts_with('-'), "rclone takes no location for a flag");
  require((*location / "file").text().ends_with("file"), "a file is below its location");
  require(location->parent().is_remote(), "the parent is in the same store");
}

std::vector<std::string> seeds() {
  std::string records;
  raftkv::raft::Entry entry{.payload = std::make_shared<const std::string>("payload")};
  for (entry.index = kFirst; entry.index <= kLast; ++entry.index)
    append_archive_record(entry, records);
  const auto seed = [](Parser parser, const std::string& text) {
    return static_cast<char>(parser) + text;
  };
  return {seed(kClosedSegment, segment_header(kCluster) + records),
          seed(kOpenSegment, segment_header(kCluster) + records),
          seed(kRecord, records.substr(0, records.size() / 3)),
          seed(kName, segment_name(kFirst, kLast)),
          seed(kName, segment_name(kFirst, 0)),
          seed(kLocation, "s3://bucket/path/"),
          seed(kLocation, ":crypt,remote='a:b',password=\"c\":path")};
}

}  // namespace

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  raftkv::fuzz::write_seeds_if_asked(*argc, *argv, seeds());
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  // An exact copy, so that the sanitizer notices each byte that is read after its end.
  const std::vector<char> copy(data + 1, data + size);
  const std::string_view text(copy.data(), copy.size());
  const int parser = data[0] % kParsers;
  if (parser <= kOpenSegment) check_segment(text, parser == kOpenSegment);
  if (parser == kRecord) check_record(std::string(text));
  if (parser == kName) check_name(text);
  if (parser == kLocation) check_location(std::string(text));
  return 0;
}
