#include "server/recovery/aof_reader.h"

#include <fmt/format.h>
#include <glog/logging.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "base/printable_key.h"
#include "resp/request_parser.h"
#include "server/command/core/command.h"
#include "server/command/core/local_text.h"
#include "server/command/core/pattern_results.h"
#include "server/command/stream/producers.h"
#include "storage/disk/file_error.h"

namespace raftkv::server {
namespace {

// Reads the commands of one file.
class AofCommands {
 public:
  AofCommands(const std::string& path, uint64_t offset)
      : file_(path, std::ios::binary), offset_(offset) {
    file_.seekg(static_cast<std::streamoff>(offset));
  }

  // The next command, valid until the next call; empty if no complete one is left.
  Result<Args> next() {
    for (;;) {
      offset_ += consumed_;
      rest_.remove_prefix(std::exchange(consumed_, 0));
      if (rest_.starts_with('#')) {  // an annotation, such as a timestamp
        if (rest_.contains('\n')) consumed_ = rest_.find('\n') + 1;
      } else if (!rest_.empty()) {
        const auto status =
            rest_.starts_with('*') ? parser_.parse(rest_) : resp::ParseStatus::kError;
        consumed_ = parser_.consumed();
        if (status == resp::ParseStatus::kRequest) return parser_.args();
        if (status != resp::ParseStatus::kNeedMore)
          return std::unexpected("the file is damaged; repair it with 'redis-check-aof --fix'");
      }
      if (consumed_ != 0) continue;
      if (file_.eof()) return Args();
      if (!file_) return std::unexpected("could not read the file: " + storage::errno_text(errno));
      read_more();
    }
  }

  uint64_t offset() const { return offset_; }  // of the last command, or of the incomplete one
  bool has_incomplete_command() const { return !rest_.empty(); }

 private:
  void read_more() {
    constexpr size_t kReadBytes = size_t{1} << 20;
    const size_t kept = rest_.size();
    buffer_.erase(0, buffer_.size() - kept);
    buffer_.resize(kept + kReadBytes);
    file_.read(buffer_.data() + kept, kReadBytes);
    buffer_.resize(kept + static_cast<size_t>(file_.gcount()));
    rest_ = buffer_;
  }

  std::ifstream file_;
  uint64_t offset_;
  resp::RequestParser parser_;
  std::string buffer_;
  std::string_view rest_;  // of buffer_, from offset_ on
  size_t consumed_ = 0;
};

// Redis writes these commands to its files. They are not available to our clients.
const CommandSpec* find_file_command(std::string_view word) {
  static const CommandSpec kCommands[] = {{.name = "xidmprecord",
                                           .arity = 5,
                                           .flags = kWrite,
                                           .keys = {},
                                           .data = stream::xidmprecord,
                                           .group = "stream"}};
  for (const CommandSpec& spec : kCommands) {
    if (same_word(word, spec.name)) return &spec;
  }
  return nullptr;
}

// Applies the commands of one file.
class AofReplay {
 public:
  AofReplay(const std::string& path, Dump& dump) : path_(path), dump_(dump) {}

  // Returns the offset of an incomplete command or transaction at the end, which is not applied.
  Result<std::optional<uint64_t>> run(uint64_t offset, LoadMeter& meter) {
    constexpr uint64_t kReportBytes = uint64_t{64} << 10;
    std::error_code unreadable;  // next() reports that
    const uint64_t size = std::filesystem::file_size(path_, unreadable);
    AofCommands commands(path_, offset);
    for (uint64_t report_at = 0;;) {
      if (commands.offset() >= report_at) {
        meter.report("replaying " + path_, commands.offset(), size);
        report_at = commands.offset() + kReportBytes;
      }
      const auto args = commands.next();
      if (!args) return failure(commands.offset(), args.error().text);
      if (args->empty()) break;
      RAFTKV_TRY(accept(*args, commands.offset()));
    }
    if (!transaction_offset_ && commands.has_incomplete_command()) return commands.offset();
    return transaction_offset_;
  }

 private:
  struct Queued {
    std::vector<std::string> words;
    uint64_t offset;
  };

  std::unexpected<Error> failure(uint64_t offset, std::string_view problem) const {
    return std::unexpected<Error>(fmt::format("{}, offset {}: {}", path_, offset, problem));
  }

  Result<> accept(Args args, uint64_t offset) {
    const CommandSpec* const spec = CommandTable::instance().find(args[0]);
    const SessionOperation operation = spec != nullptr ? spec->session : SessionOperation::kNone;
    if (operation == SessionOperation::kMulti && !transaction_offset_) {
      transaction_offset_ = offset;
    } else if (!transaction_offset_) {
      return apply(args, offset);
    } else if (operation != SessionOperation::kExec) {
      queued_.push_back({{args.begin(), args.end()}, offset});
    } else {
      transaction_offset_.reset();
      for (const Queued& each : std::exchange(queued_, {}))
        RAFTKV_TRY(apply(std::vector<std::string_view>(each.words.begin(), each.words.end()),
                         each.offset));
    }
    return {};
  }

  Result<> apply(Args args, uint64_t offset) {
    const std::string problem = execute(args);
    if (problem.empty()) return dump_.limit_memory();
    return failure(
        offset,
        fmt::format("cannot replay the command {}: {}. To replace the commands with their results, "
                    "run BGREWRITEAOF in Redis just before you stop it",
                    printable_key(args[0]), problem));
  }

  // Returns the error, or "".
  std::string execute(Args args) {
    const CommandSpec* spec = CommandTable::instance().resolve(args);
    if (spec == nullptr) spec = find_file_command(args[0]);
    if (spec == nullptr || spec->internal || !arity_fits(*spec, args.size())) return kUnsupported;
    if (spec->validate != nullptr && !spec->validate(args).empty()) return spec->validate(args);
    if (spec->flags & kSelectsDatabase) {
      const auto number = parse_database(args[1], dump_.databases.count());
      database_ = number.value_or(0);
      return number ? "" : number.error().text;
    }
    if (spec->concerns_libraries() && spec->is_write())
      return dump_.libraries.change(spec->scripting, args);
    const bool concerns_script_cache = std::string_view(spec->group) == "scripting" &&
                                       spec->container != nullptr && !spec->concerns_libraries();
    if (concerns_script_cache || spec->session == SessionOperation::kPublish) return "";
    if (spec->data == nullptr) return kUnsupported;
    // Redis logs PFCOUNT, because it caches the count. A check that has dropped keys cannot run
    // writes.
    return spec->is_write() && dump_.dropped_bytes == 0 ? write(*spec, args) : "";
  }

  std::string write(const CommandSpec& spec, Args args) {
    // With `imported`, these types refuse calls that a live source may have executed differently.
    // They need no clock here, and at time 0 nothing has expired either.
    const std::string_view group = spec.group;
    const data::Clock clock =
        group == "hash" || group == "sorted-set"
            ? data::Clock()
            : data::Clock{.settled = now_ms_, .now = now_ms_, .imported = true};
    reply_.clear();
    resp::ReplyWriter reply(reply_);
    PatternResults patterns;
    DataContext context{dump_.databases, database_, clock, args, reply};
    context.pattern_results = &patterns;
    if (context.require_version(spec.cluster_version))
      dump_.databases.run_write([&] { spec.data(context); });
    if (context.needs_upgrade) return "it requires a higher --max_cluster_version";
    const std::string& text = reply_.text();
    return text.starts_with('-') ? text.substr(1, text.find('\r') - 1) : "";
  }

  static constexpr char kUnsupported[] = "RaftKV does not support it in an append-only file";

  const std::string& path_;
  Dump& dump_;
  const data::TimeMs now_ms_ =
      std::chrono::system_clock::now().time_since_epoch() / std::chrono::milliseconds(1);
  uint32_t database_ = 0;
  std::optional<uint64_t> transaction_offset_;
  std::vector<Queued> queued_;
  resp::ReplyBuffer reply_;
};

bool has_preamble(const std::string& path) {
  const int first = std::ifstream(path).get();
  return first == 'R' || first == 'V';  // REDIS or VALKEY
}

}  // namespace

Result<> read_append_only_files(std::span<const std::string> files, ImportRdbOptions options,
                                bool accepts_truncation, Dump& dump) {
  dump.databases.set_cluster_version(options.cluster_version);
  for (const std::string& file : files) {
    options.file = file;
    uint64_t offset = 0;
    if (has_preamble(file))
      offset = RAFTKV_TRY(read_redis_rdb(options, /*is_preamble=*/true, dump));
    const auto truncated_at = RAFTKV_TRY(AofReplay(file, dump).run(offset, *options.meter));
    if (!truncated_at) continue;
    const std::string problem = fmt::format(
        "{}, offset {}: the last command or transaction is incomplete", file, *truncated_at);
    if (&file != &files.back()) return std::unexpected(problem + ", although other files follow");
    if (!accepts_truncation)
      return std::unexpected(problem + "; to skip it, set 'aof-load-truncated yes'");
    LOG(WARNING) << problem << ", and is skipped";
  }
  return {};
}

}  // namespace raftkv::server
