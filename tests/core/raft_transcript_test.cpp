// Transcript tests. Each file in tests/core/transcripts describes step by step what a few Raft
// nodes do, so that a person can review it. The test runs the commands in the file, and compares
// what happens with the text in the file. A file consists of blocks like this one, separated by
// empty lines:
//
//     # why this is worth showing
//     command arguments
//     ----
//     what happened
//
// A block may contain several commands, which are listed in kCommands below. With the word `quiet`
// before a command, the text leaves out what this command causes. The format is similar to the
// tests of etcd-io/raft.
//
// A test fails if the text and the real events differ in any way. After an intended change, set the
// environment variable TALLY_REWRITE to 1, or use --rewrite: the tests then write the new events
// into the files. Review the changes in these files as carefully as changes in the code.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <memory>
#include <sstream>
#include <string>
#include <vector>

#include "tests/core/raft_harness.h"
#include "tests/support/surroundings.h"

namespace tally {
namespace {

using Words = std::vector<std::string>;

// The commands that a transcript can contain. n1 means node 1. `1->2` means the messages from node
// 1 to node 2, and `*` means any node.
constexpr const char* kCommands = R"(
  cluster n=3 [sync=hand] [entries_max=1] [inflight_max=2] [seed=1] [deferral_ms=5]   a new group
  boot n1 term=8 [vote=2] log=1,1,4      starts it from such a disk
  crash n1 [kept=K] / start n1           K unfinished writes are on the disk (default none)
  restart n1 [keep=durable|all]          both
  disk n1 slow|fast                      writes wait for `sync`, or complete at once
  sync n1 [COUNT]                        completes its unfinished writes, or the oldest COUNT
  timeout n1                             its clock moves to its next deadline
  lapse n1                               it heard nobody for the minimal election timeout
  advance 150ms [n1]                     its clock moves (everyone's); nothing is delivered
  run 2s                                 time passes and everything is delivered
  deliver [1->2]                         all until nothing moves; or what is on that way now
  drop 1->2 / cut 1->2 / isolate n1 / heal
  copy 1->2 NAME / replay NAME           what is on that way now arrives again, later
  propose n1 TEXT / read n1
  elect n1                               nobody stands in its way
  state / log n1 / inflight)";

Duration parse_duration(const std::string& text) {
  const bool ms = text.size() > 2 && text.ends_with("ms");
  const int64_t number = std::strtoll(text.c_str(), nullptr, 10);
  return ms ? Duration(std::chrono::milliseconds(number)) : Duration(std::chrono::seconds(number));
}

// Runs the commands of one file in tests/core/transcripts. Each file gets its own Raft group.
class Interpreter {
 public:
  // Runs `commands` and returns their output, one string per line. An unknown command produces an
  // error message as its output.
  Words run(const std::vector<std::string>& commands) {
    Words lines;
    for (const std::string& command : commands) {
      Words words = split(command, ' ');
      const bool quiet = !words.empty() && words[0] == "quiet";
      if (quiet) words.erase(words.begin());
      const Words happened = run_one(words);
      if (!quiet) lines.insert(lines.end(), happened.begin(), happened.end());
      if (cluster_ != nullptr && !cluster_->violation().empty()) {
        lines.push_back("BROKEN: " + cluster_->violation());
      }
    }
    if (lines.empty()) lines.push_back("ok");
    return lines;
  }

  bool broken() const { return cluster_ != nullptr && !cluster_->violation().empty(); }

 private:
  struct Link {
    NodeNumber from = 0;
    NodeNumber to = 0;
  };

  static Words split(const std::string& text, char separator) {
    Words words;
    std::istringstream stream(text);
    for (std::string word; std::getline(stream, word, separator);) {
      if (!word.empty()) words.push_back(word);
    }
    return words;
  }
  static NodeNumber parse_node(const std::string& word) {
    return std::strtoull(word.c_str() + (word.starts_with("n") ? 1 : 0), nullptr, 10);
  }
  static Link parse_link(const std::string& word) {
    const size_t arrow = word.find("->");
    if (arrow == std::string::npos) return {};
    return {parse_node(word.substr(0, arrow)), parse_node(word.substr(arrow + 2))};
  }
  // Returns the value of an option that is written as `key=value` in the command, or "" if the
  // command does not have this option.
  static std::string option(const Words& words, const std::string& key) {
    for (const std::string& word : words) {
      if (word.starts_with(key + "=")) return word.substr(key.size() + 1);
    }
    return "";
  }
  static uint64_t number_option(const Words& words, const std::string& key, uint64_t otherwise) {
    const std::string text = option(words, key);
    return text.empty() ? otherwise : std::strtoull(text.c_str(), nullptr, 10);
  }

  Words run_one(const Words& words) {
    if (words.empty()) return {"nothing to do"};
    if (words[0] == "cluster") return make_cluster(words);
    if (cluster_ == nullptr) return {"there is no cluster yet"};
    if (words[0] == "state" || words[0] == "log" || words[0] == "inflight") {
      return run_show_command(words);
    }
    const bool known = run_node_command(words) || run_time_or_message_command(words);
    if (!known) return {fmt::format("unknown command {}; there are:{}", words[0], kCommands)};
    return cluster_->take_narration();
  }

  Words make_cluster(const Words& words) {
    RaftCluster::Options options;
    options.node_count = number_option(words, "n", 3);
    options.seed = number_option(words, "seed", 1);
    options.append_entry_count_max = number_option(words, "entries_max", 256);
    options.inflight_append_count_max = number_option(words, "inflight_max", 16);
    options.deferral = std::chrono::milliseconds(number_option(words, "deferral_ms", 0));
    cluster_ = std::make_unique<RaftCluster>(options);
    if (option(words, "sync") == "hand") {
      for (NodeNumber i = 1; i <= options.node_count; ++i) cluster_->hold_syncs(i);
    }
    return {};
  }

  // Runs the command in `words` if it is one that affects a node, such as "crash". Returns false
  // for any other command.
  bool run_node_command(const Words& words) {
    const std::string& verb = words[0];
    const NodeNumber node = words.size() > 1 ? parse_node(words[1]) : 0;
    if (verb == "boot") {
      std::vector<uint64_t> terms;
      for (const std::string& term : split(option(words, "log"), ',')) {
        terms.push_back(std::strtoull(term.c_str(), nullptr, 10));
      }
      const HardState hard_state{Term(number_option(words, "term", 0)),
                                 NodeId(number_option(words, "vote", 0))};
      cluster_->boot(node, hard_state, terms);
    } else if (verb == "crash") {
      cluster_->crash(node, number_option(words, "kept", 0));
    } else if (verb == "start") {
      cluster_->start(node);
    } else if (verb == "restart") {
      const bool all = option(words, "keep") == "all";
      cluster_->restart(node, all ? RaftCluster::Keep::kAll : RaftCluster::Keep::kDurable);
    } else if (verb == "disk") {
      words.back() == "slow" ? cluster_->hold_syncs(node) : cluster_->sync_at_once(node);
    } else if (verb == "sync") {
      cluster_->sync(node, words.size() > 2 ? parse_node(words[2]) : SIZE_MAX);
    } else if (verb == "timeout") {
      cluster_->timeout(node);
    } else if (verb == "lapse") {
      cluster_->expire_leader_contact(node);
    } else if (verb == "elect") {
      cluster_->elect(node);
    } else if (verb == "propose") {
      cluster_->propose(node, fmt::format("{}", fmt::join(words.begin() + 2, words.end(), " ")));
    } else if (verb == "read") {
      cluster_->read(node);
    } else if (verb == "isolate") {
      cluster_->isolate(node);
    } else {
      return false;
    }
    return true;
  }

  // Runs the test script's command in `words` if it affects time or messages, such as "advance" or
  // "drop". Returns false for any other command.
  bool run_time_or_message_command(const Words& words) {
    const std::string& verb = words[0];
    const Link link = words.size() > 1 ? parse_link(words[1]) : Link{};
    if (verb == "advance" && words.size() > 2) {
      cluster_->advance(parse_node(words[2]), parse_duration(words[1]));
    } else if (verb == "advance") {
      cluster_->advance_all(parse_duration(words[1]));
    } else if (verb == "run") {
      cluster_->run(parse_duration(words[1]));
    } else if (verb == "deliver" && words.size() == 1) {
      cluster_->deliver_all();
    } else if (verb == "deliver") {
      cluster_->deliver(link.from, link.to);
    } else if (verb == "drop") {
      cluster_->drop(link.from, link.to);
    } else if (verb == "cut") {
      cluster_->cut(link.from, link.to);
    } else if (verb == "heal") {
      cluster_->heal();
    } else if (verb == "copy") {
      copies_[words.at(2)] = cluster_->in_flight(link.from, link.to);
    } else if (verb == "replay") {
      for (const Envelope& envelope : copies_[words.at(1)]) cluster_->inject(envelope);
    } else {
      return false;
    }
    return true;
  }

  // Runs a command that shows something and changes nothing.
  Words run_show_command(const Words& words) {
    Words lines;
    if (words[0] == "log") {
      return describe_log(cluster_->raft(parse_node(words.at(1))));
    } else if (words[0] == "inflight") {
      for (const InFlightMessage& pending : cluster_->pending_messages()) {
        lines.push_back(fmt::format("n{} -> n{}: {}", pending.envelope.from.value(),
                                    pending.envelope.to.value(),
                                    describe(pending.envelope.message)));
      }
      return lines.empty() ? Words{"nothing"} : lines;
    }
    for (NodeNumber i = 1; i <= cluster_->node_count(); ++i) {
      lines.push_back(cluster_->is_up(i) ? describe_state(cluster_->raft(i))
                                         : fmt::format("n{} is down", i));
    }
    return lines;
  }

  std::unique_ptr<RaftCluster> cluster_;
  std::map<std::string, std::vector<Envelope>> copies_;
};

// One block of a transcript file: comment lines, then some commands, then the output that the
// commands are expected to produce.
struct Block {
  Words comments;
  Words commands;
  Words expected;
};

std::vector<Block> read_blocks(const std::filesystem::path& path) {
  std::vector<Block> blocks;
  std::ifstream file(path);
  Block block;
  bool in_expected_output = false;
  const auto end_block = [&] {
    if (!block.comments.empty() || !block.commands.empty()) blocks.push_back(block);
    block = {};
    in_expected_output = false;
  };
  for (std::string line; std::getline(file, line);) {
    if (line == "----") {
      in_expected_output = true;
    } else if (line.empty()) {
      end_block();
    } else if (in_expected_output) {
      block.expected.push_back(line);
    } else if (line.starts_with("#")) {
      block.comments.push_back(line);
    } else {
      block.commands.push_back(line);
    }
  }
  end_block();
  return blocks;
}

std::string to_text(const Words& lines) { return fmt::format("{}\n", fmt::join(lines, "\n")); }

bool is_rewriting() {
  const char* variable = std::getenv("TALLY_REWRITE");
  if (variable != nullptr && std::string(variable) == "1") return true;
  const std::vector<std::string> arguments = ::testing::internal::GetArgvs();
  return std::find(arguments.begin(), arguments.end(), "--rewrite") != arguments.end();
}

std::filesystem::path transcript_folder() {
  return std::filesystem::path(source_path("tests/core/transcripts"));
}

std::vector<std::string> transcript_names() {
  std::vector<std::string> names;
  for (const auto& file : std::filesystem::directory_iterator(transcript_folder())) {
    if (file.path().extension() == ".txt") names.push_back(file.path().stem().string());
  }
  std::sort(names.begin(), names.end());
  return names;
}

class RaftTranscript : public ::testing::TestWithParam<std::string> {};

TEST_P(RaftTranscript, EventsMatchTheTranscriptFile) {
  const std::filesystem::path path = transcript_folder() / (GetParam() + ".txt");
  Interpreter interpreter;
  std::string rewritten;
  const bool rewriting = is_rewriting();
  for (const Block& block : read_blocks(path)) {
    if (!rewritten.empty()) rewritten += "\n";
    if (!block.comments.empty()) rewritten += to_text(block.comments);
    if (block.commands.empty()) continue;
    const Words happened = interpreter.run(block.commands);
    rewritten += to_text(block.commands) + "----\n" + to_text(happened);
    EXPECT_FALSE(interpreter.broken()) << to_text(happened);
    if (rewriting) continue;
    ASSERT_EQ(to_text(block.expected), to_text(happened))
        << path.string() << ": after\n"
        << to_text(block.commands) << "If the new transcript is right, run with TALLY_REWRITE=1.";
  }
  if (rewriting) std::ofstream(path) << rewritten;
}

std::string test_name(const ::testing::TestParamInfo<std::string>& info) {
  std::string name = info.param;
  std::replace(name.begin(), name.end(), '-', '_');
  return name;
}

INSTANTIATE_TEST_SUITE_P(Transcripts, RaftTranscript, ::testing::ValuesIn(transcript_names()),
                         test_name);

}  // namespace
}  // namespace tally
