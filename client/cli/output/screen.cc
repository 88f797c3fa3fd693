#include "client/cli/output/screen.h"

#include <poll.h>
#include <sys/ioctl.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdlib>

#include "storage/disk/write_all.h"

namespace raftkv::client {
namespace {

constexpr char kCtrlC = '\x03';

// Switch to the terminal's alternate screen and hide the cursor, and back.
constexpr std::string_view kEnterAltScreen = "\x1b[?1049h\x1b[?25l";
constexpr std::string_view kEnd = "\x1b[?25h\x1b[?1049l";
// Synchronized output: a terminal that supports it shows no changes between these.
constexpr std::string_view kBeginSyncedUpdate = "\x1b[?2026h";
constexpr std::string_view kEndSyncedUpdate = "\x1b[?2026l";
constexpr std::string_view kCursorHome = "\x1b[H";
constexpr std::string_view kClearLine = "\x1b[K";
constexpr std::string_view kClearBelow = "\x1b[J";
constexpr std::string_view kResetColour = "\x1b[0m";

void write_out(std::string_view text) {
  (void)storage::write_all(STDOUT_FILENO, text);  // fails only if the terminal is gone
}

std::string_view colour_of(std::string_view severity) {
  if (severity == "good") return "\x1b[1;32m";
  if (severity == "warning") return "\x1b[1;33m";
  if (severity == "error") return "\x1b[1;31m";
  return "";
}

bool continues_character(char byte) {
  return (static_cast<unsigned char>(byte) & 0xC0) == 0x80;
}

sigset_t caught_signals() {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal : {SIGINT, SIGTERM, SIGHUP, SIGWINCH}) sigaddset(&signals, signal);
  return signals;
}

}  // namespace

Screen::Screen() : colours_(std::getenv("NO_COLOR") == nullptr) {
  const sigset_t signals = caught_signals();
  pthread_sigmask(SIG_BLOCK, &signals, &saved_signal_mask_);
  signals_ = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
  reads_keyboard_ = tcgetattr(STDIN_FILENO, &saved_termios_) == 0;
  if (reads_keyboard_) {
    // Read each key at once, without an echo. Ctrl-C is read as a key, too: as a signal it would
    // also end a script that has started this process.
    termios quiet = saved_termios_;
    quiet.c_lflag &= ~static_cast<tcflag_t>(ICANON | ECHO | ISIG);
    tcsetattr(STDIN_FILENO, TCSANOW, &quiet);
  }
  read_terminal_size();
  write_out(kEnterAltScreen);
}

Screen::~Screen() {
  write_out(kEnd);
  if (reads_keyboard_) tcsetattr(STDIN_FILENO, TCSAFLUSH, &saved_termios_);
  if (signals_ >= 0) close(signals_);
  pthread_sigmask(SIG_SETMASK, &saved_signal_mask_, nullptr);
}

void Screen::read_terminal_size() {
  winsize size{};
  if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_col == 0 || size.ws_row == 0) return;
  columns_ = size.ws_col;
  rows_ = size.ws_row;
}

void Screen::draw(const std::vector<ScreenLine>& lines) {
  std::string frame(kBeginSyncedUpdate);
  frame += kCursorHome;
  const size_t shown = std::min(lines.size(), rows_);
  for (size_t i = 0; i < shown; ++i) {
    const std::string_view colour = colours_ ? colour_of(lines[i].severity) : "";
    frame += colour;
    frame += clipped(lines[i].text, columns_);
    if (!colour.empty()) frame += kResetColour;
    frame += kClearLine;
    // A line feed in the last row would scroll the screen.
    if (i + 1 < rows_) frame += "\r\n";
  }
  if (shown < rows_) frame += kClearBelow;
  frame += kEndSyncedUpdate;
  write_out(frame);
}

Screen::Event Screen::wait(Deadline deadline) {
  std::array<pollfd, 2> sources = {
      {{.fd = signals_, .events = POLLIN, .revents = 0},
       {.fd = reads_keyboard_ ? STDIN_FILENO : -1, .events = POLLIN, .revents = 0}}};
  for (;;) {
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - Clock::now()).count();
    const int ready =
        poll(sources.data(), sources.size(), static_cast<int>(std::max<long>(0, left)));
    if (ready < 0 && errno != EINTR) return Event::kEnd;
    if (ready <= 0 && Clock::now() >= deadline) return Event::kTimeIsUp;
    signalfd_siginfo signal{};
    if (read(signals_, &signal, sizeof signal) == sizeof signal) {
      if (signal.ssi_signo != SIGWINCH) return Event::kEnd;
      read_terminal_size();
      return Event::kResized;
    }
    if (ready <= 0 || sources[1].revents == 0) continue;
    char key = 0;
    // The terminal is gone.
    if (read(STDIN_FILENO, &key, 1) != 1) return Event::kEnd;
    if (key == 'q' || key == 'Q' || key == kCtrlC) return Event::kEnd;
  }
}

std::string clipped(std::string_view text, size_t columns) {
  std::string line;
  size_t characters = 0;
  for (size_t i = 0; i < text.size(); ++i) {
    if (!continues_character(text[i]) && ++characters > columns) break;
    const auto byte = static_cast<unsigned char>(text[i]);
    // The C1 control characters, U+0080 to U+009F, are two bytes in UTF-8: 0xC2, then below 0xA0.
    const bool two =
        byte == 0xC2 && i + 1 < text.size() && static_cast<unsigned char>(text[i + 1]) < 0xA0;
    if (two) ++i;
    line += byte < 0x20 || byte == 0x7F || two ? '?' : text[i];
  }
  return line;
}

std::vector<std::string> wrapped(std::string_view text, size_t columns) {
  std::vector<std::string> lines(1);
  size_t used = 0;
  while (!text.empty()) {
    const std::string_view word = text.substr(0, text.find(' '));
    text.remove_prefix(std::min(text.size(), word.size() + 1));
    const auto length = static_cast<size_t>(
        std::ranges::count_if(word, [](char byte) { return !continues_character(byte); }));
    if (used != 0 && used + 1 + length > columns) {
      lines.emplace_back();
      used = 0;
    }
    if (used != 0) lines.back() += ' ';
    lines.back() += word;
    used += length + (used != 0 ? 1 : 0);
  }
  return lines;
}

}  // namespace raftkv::client
