#include "client/credentials.h"

#include <sys/stat.h>

#include <cerrno>
#include <fstream>
#include <mutex>
#include <system_error>
#include <utility>

namespace raftkv::client {
namespace {

struct TlsFiles {
  std::function<Result<tls::Credentials>()> read;
  std::mutex mutex;
  tls::Credentials loaded;
  tls::Context context;
  std::string problem;  // as last reported

  Result<> load() {
    auto files = RAFTKV_TRY(read());
    if (context && files == loaded) return {};
    context = RAFTKV_TRY(tls::Context::for_client(files));
    loaded = std::move(files);
    return {};
  }
};

}  // namespace

Result<std::string> read_password(const std::string& file) {
  errno = 0;
  std::ifstream stream(file);
  if (!stream) return std::unexpected(std::generic_category().message(errno != 0 ? errno : EIO));
  std::string password;
  std::getline(stream, password);
  if (password.ends_with('\r')) password.pop_back();
  if (password.empty()) return std::unexpected("the first line of the file is empty");
  return password;
}

struct Login::Password {
  std::mutex mutex;
  std::string text;
};

Login::Login(std::string user, std::string password, std::string file)
    : user_(std::move(user)), file_(std::move(file)), password_(std::make_shared<Password>()) {
  password_->text = std::move(password);
}

std::vector<std::string> Login::command() const {
  const std::lock_guard lock(password_->mutex);
  if (!user_.empty()) return {"AUTH", user_, password_->text};
  if (password_->text.empty()) return {};
  return {"AUTH", password_->text};
}

std::vector<std::string> Login::alternative(std::vector<std::string> sent,
                                            std::string_view error) const {
  // Reading a pipe or a terminal again could block forever.
  struct stat file{};
  if (!error.starts_with("WRONGPASS ") || stat(file_.c_str(), &file) != 0 || !S_ISREG(file.st_mode))
    return {};
  auto password = read_password(file_);
  if (!password || *password == sent.back()) return {};
  sent.back() = *std::move(password);
  return sent;
}

void Login::confirm(const std::vector<std::string>& sent) const {
  const std::lock_guard lock(password_->mutex);
  password_->text = sent.back();
}

Result<CurrentTlsContext> follow_tls_files(std::function<Result<tls::Credentials>()> read,
                                           PrintWarning warn) {
  const auto files = std::make_shared<TlsFiles>();
  files->read = std::move(read);
  RAFTKV_TRY(files->load());
  return [files, warn = std::move(warn)] {
    const std::lock_guard lock(files->mutex);
    const Result<> loaded = files->load();
    const std::string problem = loaded ? "" : loaded.error().text;
    if (std::exchange(files->problem, problem) != problem && !loaded && warn)
      warn("raftkv-cli: keeping the previous TLS files: " + problem + "\n");
    return files->context;
  };
}

std::unique_ptr<tls::Stream> TlsOptions::open_stream(const std::string& host) const {
  if (!context) return nullptr;
  return tls::Stream::connect(context(), server_name.empty() ? host : server_name,
                              insecure ? tls::Verify::kNo : tls::Verify::kYes);
}

}  // namespace raftkv::client
