#include "core/session/log_command.h"

#include "core/packed.h"

namespace tally {
namespace {

char* put_session(const SessionId& session, char* out) {
  return put_bits(session.secret, put_number(session.number, out));
}

SessionId read_session(PackedReader& reader) {
  const uint64_t number = reader.number();
  return SessionId(number, reader.bits());
}

}  // namespace

LogCommand log_command_of(const ClientRequest& request, const NodeLimits& limits) {
  // Limits such as the maximum number of sessions are copied into the command. That way, all nodes
  // apply the command with the same limits, even if they are configured differently.
  LogCommand command;
  if (const auto* execute = std::get_if<ExecuteRequest>(&request.operation)) {
    command.kind = LogCommand::Kind::kExecute;
    command.session = execute->session;
    command.sequence = execute->sequence;
    command.first_outstanding = execute->first_outstanding;
    command.command = execute->command.view();
  } else if (const auto* once = std::get_if<ExecuteOnceRequest>(&request.operation)) {
    command.kind = LogCommand::Kind::kExecuteOnce;
    command.key = once->key;
    command.key_lifetime_ns = static_cast<uint64_t>(once->lifetime.count());
    command.key_count_max = limits.key_count_max;
    command.origin = once->origin;
    command.origin_key_count_max = limits.origin_key_count_max;
    // A request without a command is a lookup: it asks whether an earlier command with the same
    // idempotency key was executed. If not, the nodes store the key, so that the earlier command
    // cannot run later.
    if (once->command.empty()) {
      // A lookup stores an idempotency key only if the nodes do not have that key already. That is
      // rare, so each client address gets a much smaller quota for such keys.
      command.origin_key_count_max = limits.origin_key_count_max / 20 + 1;
    } else {
      command.key_count_max = usable_keys(limits.key_count_max);
    }
    command.command = once->command.view();
  } else if (const auto* close = std::get_if<CloseSessionRequest>(&request.operation)) {
    command.kind = LogCommand::Kind::kCloseSession;
    command.session = close->session;
  } else {
    command.kind = LogCommand::Kind::kOpenSession;
    const auto& open = std::get<OpenSessionRequest>(request.operation);
    command.session.secret = open.secret;
    command.timeout_ns = static_cast<uint64_t>(limits.session_timeout.count());
    command.session_count_max =
        open.for_node ? limits.session_count_max : usable_sessions(limits.session_count_max);
  }
  return command;
}

void append_log_command(const LogCommand& command, std::string& data) {
  char head[kPackedBits128Bytes + 6 * kPackedNumberBytesMax];  // enough for the longest kind
  char* end = put_number(static_cast<uint64_t>(command.kind), head);
  std::string_view text;
  switch (command.kind) {
    case LogCommand::Kind::kOpenSession:
      end = put_bits(command.session.secret, end);
      end = put_number(command.timeout_ns, end);
      end = put_number(command.session_count_max, end);
      break;
    case LogCommand::Kind::kCloseSession: end = put_session(command.session, end); break;
    case LogCommand::Kind::kExecute:
      end = put_session(command.session, end);
      end = put_number(command.sequence, end);
      end = put_number(command.first_outstanding, end);
      end = put_number(command.command.size(), end);
      text = command.command;
      break;
    case LogCommand::Kind::kExecuteOnce:
      end = put_bits(command.key, end);
      end = put_number(command.key_lifetime_ns, end);
      end = put_number(command.key_count_max, end);
      end = put_number(command.origin.value(), end);
      end = put_number(command.origin_key_count_max, end);
      end = put_number(command.command.size(), end);
      text = command.command;
      break;
    case LogCommand::Kind::kSkipVersions: end = put_number(command.wall_time_us, end); break;
    case LogCommand::Kind::kTick:
      end = put_number(static_cast<uint64_t>(command.feature_level), end);
      break;
  }
  data.append(head, static_cast<size_t>(end - head)).append(text);
}

bool read_log_command(std::string_view& data, LogCommand& command) {
  PackedReader reader(data);
  command.kind = static_cast<LogCommand::Kind>(reader.number());
  command.command = {};
  switch (command.kind) {
    case LogCommand::Kind::kOpenSession:
      command.session = SessionId(0, reader.bits());
      command.timeout_ns = reader.number();
      command.session_count_max = reader.number();
      break;
    case LogCommand::Kind::kCloseSession: command.session = read_session(reader); break;
    case LogCommand::Kind::kExecute:
      command.session = read_session(reader);
      command.sequence = reader.number();
      command.first_outstanding = reader.number();
      command.command = reader.text();
      break;
    case LogCommand::Kind::kExecuteOnce:
      command.key = reader.bits();
      command.key_lifetime_ns = reader.number();
      command.key_count_max = reader.number();
      command.origin = Origin(reader.number());
      command.origin_key_count_max = reader.number();
      command.command = reader.text();
      break;
    case LogCommand::Kind::kTick:
      command.feature_level = static_cast<FeatureLevel>(reader.number());
      if (command.feature_level < FeatureLevel::k2 || command.feature_level > kNewestFeatureLevel) {
        reader.fail();
      }
      break;
    case LogCommand::Kind::kSkipVersions: command.wall_time_us = reader.number(); break;
    default: reader.fail();
  }
  data = reader.rest();
  return reader.ok();
}

}  // namespace tally
