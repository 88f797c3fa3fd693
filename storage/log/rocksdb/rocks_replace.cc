#include "storage/log/rocksdb/rocks_replace.h"

#include <fmt/format.h>
#include <rocksdb/env.h>

#include <filesystem>
#include <memory>
#include <vector>

namespace raftkv::storage {
namespace {

// Where the old database is until the new one is in its place.
std::string replaced_path(const std::string& path) {
  return path + ".replaced";
}

bool exists(rocksdb::Env* env, const std::string& path) {
  return env->FileExists(path).ok();
}

rocksdb::Status sync_parent(const std::string& path, rocksdb::Env* env) {
  std::unique_ptr<rocksdb::Directory> parent;
  rocksdb::Status status =
      env->NewDirectory(std::filesystem::path(path).parent_path().string(), &parent);
  if (status.ok()) status = parent->Fsync();
  return status;
}

rocksdb::Status remove_directory(const std::string& path, rocksdb::Env* env) {
  std::vector<std::string> names;
  rocksdb::Status status = env->GetChildren(path, &names);
  for (const std::string& name : names) {
    if (name == "." || name == "..") continue;
    if (status.ok()) status = env->DeleteFile(path + "/" + name);
  }
  if (status.ok()) status = env->DeleteDir(path);
  return status;
}

rocksdb::Status retain_replaced_database(const std::string& path, rocksdb::Env* env) {
  if (!exists(env, replaced_path(path))) return {};
  if (exists(env, kept_path(path))) return remove_directory(replaced_path(path), env);
  return env->RenameFile(replaced_path(path), kept_path(path));
}

// Moves the old database away, and the new one into its place.
rocksdb::Status move_into_place(const std::string& path, rocksdb::Env* env) {
  rocksdb::Status status;
  if (exists(env, path)) status = env->RenameFile(path, replaced_path(path));
  if (status.ok()) status = env->RenameFile(fresh_path(path), path);
  if (status.ok()) status = sync_parent(path, env);
  if (status.ok()) status = retain_replaced_database(path, env);
  return status;
}

rocksdb::Status create_fresh_database(const std::string& path, const LogMetadata& metadata,
                                      size_t memtable_bytes, rocksdb::Env* env) {
  const auto database = RocksDatabase::open(fresh_path(path), RocksDatabase::Mode::kReadWrite,
                                            {.memtable_bytes = memtable_bytes, .env = env});
  if (!database) return database.error();
  return (*database)->write_metadata(metadata);
}

Result<> to_result(const std::string& path, const rocksdb::Status& status) {
  if (status.ok()) return {};
  return make_error(
      code_of_status(status),
      fmt::format("could not replace the damaged log in {}: {}", path, status.ToString()));
}

}  // namespace

std::string fresh_path(const std::string& path) {
  return path + ".rebuilt";
}
std::string kept_path(const std::string& path) {
  return path + ".damaged";
}

rocksdb::Status remove_kept(const std::string& path, rocksdb::Env* env) {
  return exists(env, kept_path(path)) ? remove_directory(kept_path(path), env) : rocksdb::Status();
}

Result<> replace_database(const std::string& path, const LogMetadata& metadata,
                          size_t memtable_bytes, rocksdb::Env* env) {
  const rocksdb::Status status = create_fresh_database(path, metadata, memtable_bytes, env);
  return status.ok() ? install_fresh_database(path, env) : to_result(path, status);
}

Result<> install_fresh_database(const std::string& path, rocksdb::Env* env) {
  rocksdb::Status status = sync_parent(path, env);
  if (status.ok()) status = move_into_place(path, env);
  return to_result(path, status);
}

Result<> finish_replacement(const std::string& path, rocksdb::Env* env) {
  rocksdb::Status status;
  if (!exists(env, path) && exists(env, replaced_path(path))) {
    // The old one is moved away only when the new one is complete.
    status = exists(env, fresh_path(path)) ? move_into_place(path, env)
                                           : env->RenameFile(replaced_path(path), path);
    return to_result(path, status);
  }
  for (const std::string& other : {fresh_path(path), kept_path(path)}) {
    if (exists(env, path) || !exists(env, other)) continue;
    return make_error(
        ErrorCode::kCorruption,
        fmt::format("{} is missing but {} exists, which means that files have been moved. Move the "
                    "log back, or use 'raftkv-cli members replace' to remove this node from the "
                    "cluster and re-add it with an empty data directory",
                    path, other));
  }
  if (exists(env, fresh_path(path))) status = remove_directory(fresh_path(path), env);
  if (status.ok()) status = retain_replaced_database(path, env);
  return to_result(path, status);
}

}  // namespace raftkv::storage
