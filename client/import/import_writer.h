// Writes the keys and function libraries of an import to the cluster, in batches.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "client/import/import.h"
#include "client/transfer/imported_key.h"
#include "storage/snapshot/rdb/rdb_payload.h"

namespace raftkv::client {

// Each function that returns a bool returns false if the import must stop. finish() says why.
class ImportWriter {
 public:
  // A batch is sent when it has this many bytes, or as many keys as the plan says.
  static constexpr size_t kBatchBytesMax = size_t{4} << 20;

  ImportWriter(const ImportPlan& plan, const ImportProgress& progress)
      : plan_(plan), progress_(progress) {}

  // Adds the key to a batch, which is sent when it is full.
  bool import_one_key(const ImportedKey& key);
  bool import_library(const std::string& code);
  // Fails the import. `outcome_unknown`: the outcome of the last batch is unknown.
  bool fail(std::string error, bool outcome_unknown);
  // Sends the last batches, unless the import has failed.
  ImportOutcome finish();

 private:
  // Each database has its own batch, because a file may change the database with every key.
  struct Database {
    Database(const ImportPlan& plan, ClientOptions options)
        : number(options.database), client(plan.nodes, options) {}

    uint32_t number;
    ClusterClient client;
    std::vector<Command> batch;
    size_t batch_bytes = 0;
  };

  Database* database(uint32_t number);
  bool import_in_slices(Database& to, const ImportedKey& key);
  bool leave_out_key(std::string_view key, const Error& error);
  bool compare_existing_library(ClusterClient& client, const std::string& code,
                                const std::string& refusal);
  bool leave_out_library(const std::string& code, const std::string& refusal);
  void record_existing(const Database& in, std::string_view key);
  bool send_all();
  bool send(Database& to);
  void count(const Command& done);
  bool compare_existing(Database& in, const std::vector<Command>& refused);

  const ImportPlan& plan_;
  const ImportProgress& progress_;
  const Clock::time_point started_at_ = Clock::now();
  ImportOutcome outcome_;
  uint64_t refused_keys_ = 0;
  std::string first_refusal_;               // with the name of the key
  std::map<uint32_t, Database> databases_;  // by number
};

}  // namespace raftkv::client
