// A load generator. Measures throughput, latency, errors and lost writes of a cluster.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "base/histogram.h"
#include "client/address.h"
#include "client/bench/bench_type.h"
#include "client/bench/distributions.h"
#include "client/cluster_client.h"

namespace raftkv::client {

struct BenchPlan {
  std::vector<Address> nodes;
  ClientOptions client;
  int64_t operations = 0;            // in total; 0: only `duration` limits the load
  std::chrono::seconds duration{0};  // 0: only `operations` limits the load
  // Operations that start within this time are not in the latency figures: at the beginning all
  // connections are opened at once and slow each other down.
  std::chrono::seconds warmup{0};
  std::chrono::seconds stall_timeout{15};  // the load ends if no operation succeeds for this long
  int64_t clients = 1;                     // connections
  int64_t threads = 1;   // which share the connections; at most one per connection
  int64_t pipeline = 1;  // operations that a connection sends at once: a batch
  // Operations per second of all connections together; 0: no limit. Each batch is sent by an idle
  // connection. Latency is measured from the scheduled start, even if all connections were busy.
  // This avoids coordinated omission: time spent waiting while the cluster stalls is counted.
  int64_t rate = 0;
  Arrivals arrivals = Arrivals::kEven;  // of batches, with a rate
  int64_t value_size = 64;
  double read_share = 0.0;
  int64_t keyspace = 1;
  double zipf_exponent = 0.0;  // see draw_zipf()
  // Every write gets its own key. At the end each acknowledged write is read back.
  bool verify = false;
  bool once = false;  // writes are sent with RAFT.ONCE and retried until they have a reply
  const BenchType* type = &bench_types().front();
  int64_t elements = 1;  // distinct elements in each key
  // If given, it is called about once a second. The load ends when it returns true.
  std::function<bool()> should_stop;
};

// Nanoseconds. Exact to 1 %, up to an hour.
using BenchLatencies = Histogram<7, 42>;

struct BenchOutcome {
  uint64_t writes = 0;   // acknowledged
  uint64_t reads = 0;    // answered
  uint64_t errors = 0;   // operations that were not done
  uint64_t unknown = 0;  // writes that may or may not have been done
  // An estimate of the operations that were due at the end, but still waited for a connection.
  uint64_t unsent = 0;
  std::chrono::duration<double> elapsed{0};
  // Of operations that succeeded and started after the warm-up.
  BenchLatencies read_latencies;
  BenchLatencies write_latencies;
  // The longest time that one connection was without a success.
  std::chrono::nanoseconds longest_gap{0};
  uint64_t verified = 0;    // acknowledged writes that were read back with their value
  uint64_t lost = 0;        // acknowledged writes that could not be read back with their value
  std::string first_error;  // the text of the first failed or unknown operation
  bool gave_up = false;     // ended by `stall_timeout`

  uint64_t succeeded() const { return writes + reads; }
  uint64_t failed() const { return errors + unknown; }
  BenchLatencies all_latencies() const;
  void merge(BenchOutcome&& other);
};

// Blocks until the load has ended: at most about `stall_timeout` plus one command timeout after
// the last success. `progress` (may be empty) is called about once a second with the number of
// operations that succeeded so far.
BenchOutcome run_bench(const BenchPlan& plan, const std::function<void(uint64_t)>& progress);

}  // namespace raftkv::client
