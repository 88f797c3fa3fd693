#include "server/recovery/difference_record.h"

#include <fmt/format.h>
#include <glog/logging.h>
#include <xxhash.h>

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <optional>
#include <string_view>
#include <system_error>
#include <utility>

#include "server/replica/dataset/recover_log.h"
#include "storage/snapshot/snapshot_output.h"

namespace raftkv::server {
namespace {

constexpr std::string_view kDifferencesTitle = "raftkv differences 1\n";
constexpr size_t kSinkStepBytes = 1 << 16;

std::string difference_record_path(const std::string& data_dir) {
  return data_dir + "/" + DifferenceRecord::kFile;
}

// The checksum in the last line covers all lines before it.
std::string encode_differences(const DifferenceRecord& record) {
  std::string last = record.last;
  std::ranges::replace(last, '\n', ' ');
  std::string text = fmt::format("{}discard {}\ncount {}\nlast {}\n", kDifferencesTitle,
                                 record.discard ? "yes" : "no", record.count, last);
  text += fmt::format("checksum {:016x}\n", XXH3_64bits(text.data(), text.size()));
  return text;
}

std::optional<std::string_view> consume_field_line(std::string_view& text, std::string_view name) {
  const size_t end = text.find('\n');
  if (end == std::string_view::npos || !text.starts_with(name)) return std::nullopt;
  const std::string_view value = text.substr(name.size(), end - name.size());
  text.remove_prefix(end + 1);
  return value;
}

// Nothing if `text` is not exactly what encode_differences() makes.
std::optional<DifferenceRecord> decode_differences(std::string_view text) {
  std::string_view rest = text;
  if (!rest.starts_with(kDifferencesTitle)) return std::nullopt;
  rest.remove_prefix(kDifferencesTitle.size());
  const auto discard = consume_field_line(rest, "discard ");
  const auto count = consume_field_line(rest, "count ");
  const auto last = consume_field_line(rest, "last ");
  if (!discard || !count || !last) return std::nullopt;
  DifferenceRecord record{.discard = *discard == "yes", .last = std::string(*last)};
  std::from_chars(count->data(), count->data() + count->size(), record.count);
  if (encode_differences(record) != text) return std::nullopt;
  return record;
}

}  // namespace

Result<DifferenceRecord> read_differences(const std::string& data_dir) {
  const std::string path = difference_record_path(data_dir);
  std::error_code error;
  const bool there = std::filesystem::exists(path, error);
  if (!there && !error) return DifferenceRecord{};
  std::ifstream file(path, std::ios::binary);
  const std::string text((std::istreambuf_iterator<char>(file)), {});
  if (!file.is_open() || file.bad()) {
    return std::unexpected("could not read " + path + "; check its permissions and the disk");
  }
  auto record = decode_differences(text);
  if (!record) {
    return std::unexpected(
        path +
        " is corrupt or was written by a different release. The file records whether this node's "
        "data has diverged from the other members. If this node's log reports a divergence, use "
        "'raftkv-cli members replace' to add the node back with an empty data directory. "
        "Otherwise, delete the file");
  }
  return *std::move(record);
}

Result<> write_differences(const std::string& data_dir, const DifferenceRecord& record) {
  storage::SnapshotOutput sink(data_dir, difference_record_path(data_dir), kSinkStepBytes);
  RAFTKV_TRY(sink.open());
  RAFTKV_TRY(sink.append(encode_differences(record)));
  return sink.commit();
}

Result<DifferenceRecord> discard_diverged_data(const std::string& data_dir, storage::LogStore& log,
                                               const raft::Options& options,
                                               raft::RecoveredState& recovered) {
  auto record = read_differences(data_dir);
  if (!record || !record->discard) return record;
  const std::string wrong =
      fmt::format("the data in {} has diverged from the other nodes: {}", data_dir, record->last);
  RAFTKV_TRY(discard_log_for_repair(log, options, wrong, recovered));
  LOG(ERROR) << wrong
             << "; the log and snapshots were discarded. This node cannot become the leader until "
                "it has recovered every write that it may have acknowledged";
  record->discard = false;
  RAFTKV_TRY(write_differences(data_dir, *record));
  return record;
}

}  // namespace raftkv::server
