#include "sim/programs/process/image/saved_image.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <simdjson.h>
#include <strings.h>

#include <cstring>
#include <filesystem>
#include <fstream>
#include <list>
#include <set>

#include "core/text.h"
#include "core/user_text.h"

namespace tally::sim {
namespace {

namespace fs = std::filesystem;
using JsonField = simdjson::simdjson_result<simdjson::dom::element>;

constexpr const char* kNoImage =
    "it has neither index.json nor manifest.json, so it is cut, or no saved image. For a plain "
    "file system, as from `docker export`, give the unpacked folder as `root`";

// A field may be missing or null. One of another type throws.
bool is_absent(JsonField field) { return field.error() != simdjson::SUCCESS || field.is_null(); }

std::string text_in(JsonField field) {
  return is_absent(field) ? "" : std::string(field.get_c_str().value());
}

std::vector<JsonField> items_in(JsonField field) {
  std::vector<JsonField> items;
  if (is_absent(field)) return items;
  for (simdjson::dom::element item : field.get_array())
    items.emplace_back(simdjson::dom::element(item));
  return items;
}

std::vector<std::string> texts_in(JsonField field) {
  std::vector<std::string> texts;
  for (const JsonField& item : items_in(field)) texts.push_back(text_in(item));
  return texts;
}

// `docker save` keeps no digests of registries, and Podman puts "localhost/" before its own builds.
std::string plain_tag(std::string_view tag) {
  tag = tag.substr(0, tag.find('@'));
  for (const std::string_view prefix :
       {"index.docker.io/", "docker.io/", "localhost/", "library/"}) {
    if (tag.starts_with(prefix)) tag.remove_prefix(prefix.size());
  }
  return std::string(tag) + (tag.find(':', tag.rfind('/') + 1) == tag.npos ? ":latest" : "");
}

ImageConfig config_in(JsonField json) {
  ImageConfig config{texts_in(json["Entrypoint"]), texts_in(json["Cmd"]), texts_in(json["Env"]), {},
                     text_in(json["WorkingDir"]),  text_in(json["User"])};
  if (config.entrypoint == std::vector<std::string>{""}) config.entrypoint.clear();
  if (!is_absent(json["Volumes"])) {
    for (const auto& field : json["Volumes"].get_object()) config.volumes.emplace_back(field.key);
  }
  if (const std::string name = text_in(json["StopSignal"]); !name.empty())
    config.stop_signal = signal_named(name);
  if (!is_absent(json["ExposedPorts"])) {
    for (const auto& field : json["ExposedPorts"].get_object())
      config.ports.emplace_back(field.key);
  }
  const JsonField health = json["Healthcheck"];
  const auto span = [&](const char* key) {
    return is_absent(health[key]) ? 0 : health[key].get_int64().value();
  };
  config.health = {texts_in(health["Test"]), span("Interval"),      span("Timeout"),
                   span("StartPeriod"),      span("StartInterval"), span("Retries")};
  return config;
}

// Returns "" unless the member is named after its digest.
std::string digest_in_name(const std::string& member) {
  std::string name = fs::path(member).filename();
  if (name.ends_with(".json")) name.resize(name.size() - 5);
  name.erase(0, name.find(':') + 1);
  return name.size() == 64 ? "sha256:" + name : "";
}

// Programs see x86-64-v3 on every computer, so the real processor has no say in the choice. Other
// variants come last: v4, and those that builders on ARM leave in an image for amd64.
int amd64_rank(const std::string& variant) {
  if (variant.empty()) return 1;
  return variant.size() == 2 && variant >= "v1" && variant <= "v3" ? variant[1] - '0' + 1 : 0;
}

class ManifestReader {
 public:
  explicit ManifestReader(const std::string& path) {
    constexpr uint64_t kTextBytesMax = 4 << 20;
    uint64_t kept_bytes = 0;
    for_each_member(path, [&](const SavedMember& member, const ByteSource& read) {
      members_[member.name] = member;
      std::string& text = texts_[member.name] = {};
      std::string_view bytes = member.size <= kTextBytesMax ? read() : "";
      const bool is_json = trimmed(bytes).starts_with('{') || trimmed(bytes).starts_with('[');
      for (; is_json && !bytes.empty() && text.size() < member.size; bytes = read()) text += bytes;
      kept_bytes += text.size() + member.name.size() + member.link.size() + 100;
      if (kept_bytes > 16 * kTextBytesMax) throw ImageError{"it has over 64 MiB of names and JSON"};
    });
    if (!has("manifest.json") && !has("index.json")) throw ImageError{kNoImage};
    if (has("manifest.json")) add_list("manifest.json", "");
    if (images_.empty() && has("index.json")) add_list("index.json", "");
  }

  std::map<std::string, SavedImage> choose_by(const std::set<std::string>& wanted) const {
    std::map<std::string, SavedImage> found;
    for (const auto& [tags, levels] : variants_) {
      for (const std::string& name : wanted) {
        if (std::ranges::count(parts_of(tags, ' '), plain_tag(name), plain_tag) > 0)
          found[name] = images_.at(*levels.rbegin()->second.begin());
      }
    }
    return found;
  }

  SavedImage choose() const {
    std::set<std::string> digests;
    std::set<std::string> names;
    for (const auto& [tag, levels] : variants_) {
      for (const std::string& digest : levels.rbegin()->second) {
        digests.insert(digest);
        names.insert(tag.empty() ? digest : excerpt(tag));
      }
    }
    if (digests.size() == 1) return images_.at(*digests.begin());
    if (digests.size() > 1) {
      throw ImageError{fmt::format("it has {} images ({}); save only one", digests.size(),
                                   fmt::join(names, ", "))};
    }
    if (platforms_.empty()) throw ImageError{"it has no image"};
    throw ImageError{fmt::format(
        "it is for the architecture {}, and only linux/amd64 can run; pull or build it with "
        "--platform linux/amd64",
        fmt::join(platforms_, ", "))};
  }

 private:
  bool has(const std::string& name) const { return members_.contains(name); }

  const SavedMember& member(const std::string& name) const {
    auto found = members_.find(fs::path(name).lexically_normal());
    if (found != members_.end() && !found->second.link.empty())
      found = members_.find(found->second.link);
    if (found != members_.end()) return found->second;
    throw ImageError{"it is cut or incomplete: it lacks " + printable(name.substr(0, 200))};
  }

  std::string blob_of(JsonField descriptor) const {
    const std::string digest = text_in(descriptor["digest"]);
    if (!digest.starts_with("sha256:") || digest_in_name(digest) != digest)
      throw ImageError{excerpt(digest) + " is no digest of SHA-256"};
    return has(digest.substr(7)) ? digest.substr(7) : "blobs/sha256/" + digest.substr(7);
  }

  // Returns the content and its digest.
  std::pair<JsonField, std::string> parse(const std::string& name) {
    const std::string& text = texts_.at(member(name).name);
    if (text.empty()) throw ImageError{printable(name) + " is no JSON of at most 4 MiB"};
    if (parsers_.size() == 256) throw ImageError{"it has too many images; save only one"};
    Sha256 hash;
    hash.add(text);
    const std::string digest = hash.finish(digest_in_name(name), printable(name));
    return {parsers_.emplace_back().parse(text).value(), digest};
  }

  // Takes Docker's list of images, an index, or the manifest of one image. `variant` is what
  // the index above says.
  void add_list(const std::string& name, const std::string& tag, const std::string& variant = "") {
    const JsonField json = parse(name).first;
    if (json.is_array()) {
      for (const JsonField& one : items_in(json)) {
        add_image(text_in(one["Config"]), texts_in(one["Layers"]),
                  fmt::to_string(fmt::join(texts_in(one["RepoTags"]), " ")), variant);
      }
    } else if (!is_absent(json["config"])) {
      std::vector<std::string> layers;
      for (const JsonField& one : items_in(json["layers"])) layers.push_back(blob_of(one));
      add_image(blob_of(json["config"]), layers, tag, variant);
    }
    for (const JsonField& one : items_in(json["manifests"])) {
      // An index also lists the platforms that were not pulled.
      if (!is_absent(one["platform"]) && !has(blob_of(one))) continue;
      std::string own = text_in(one["annotations"]["io.containerd.image.name"]);
      if (own.empty()) own = text_in(one["annotations"]["org.opencontainers.image.ref.name"]);
      add_list(blob_of(one), own.empty() ? tag : own, text_in(one["platform"]["variant"]));
    }
  }

  void add_image(const std::string& config, const std::vector<std::string>& layers,
                 const std::string& tag, std::string variant) {
    const auto [json, digest] = parse(config);
    const std::string platform = text_in(json["os"]) + "/" + text_in(json["architecture"]);
    if (platform == "unknown/unknown") return;  // an attestation
    if (variant.empty()) variant = text_in(json["variant"]);
    platforms_.insert(excerpt(variant.empty() ? platform : platform + "/" + variant));
    if (platform != "linux/amd64") return;
    const std::vector<std::string> plain_digests = texts_in(json["rootfs"]["diff_ids"]);
    if (plain_digests.size() != layers.size() || std::ranges::count(plain_digests, "") > 0)
      throw ImageError{"its configuration does not have one digest for each layer"};
    variants_[tag][amd64_rank(variant)].insert(digest);
    SavedImage& image = images_[digest] = {digest, config_in(json["config"]), {}};
    for (size_t i = 0; i < layers.size(); ++i) {
      const SavedMember& file = member(layers[i]);
      image.layers.push_back({file.name, digest_in_name(layers[i]), plain_digests[i], file.size});
    }
  }

  std::map<std::string, SavedMember> members_;
  std::map<std::string, std::string> texts_;
  std::list<simdjson::dom::parser> parsers_;
  std::map<std::string, SavedImage> images_;  // by digest
  // Their digests by tag and rank. Images with different tags are no variants of each other.
  std::map<std::string, std::map<int, std::set<std::string>>> variants_;
  std::set<std::string> platforms_;
};

ManifestReader read_manifest(const std::string& path) try {
  return ManifestReader(path);
} catch (const simdjson::simdjson_error& error) {
  throw ImageError{fmt::format("its manifest or configuration is malformed: {}", error.what())};
} catch (const fs::filesystem_error& error) {
  throw ImageError{
      fmt::format("{}: {}", printable(error.path1().string()), error.code().message())};
}

std::ifstream open_to_read(const fs::path& path) {
  if (!fs::is_regular_file(path)) throw ImageError{"it is neither a file nor a folder"};
  std::ifstream file(path, std::ios::binary);
  if (!file) throw fs::filesystem_error("", path, {errno, std::generic_category()});
  return file;
}

}  // namespace

void for_each_member(const std::string& path,
                     const std::function<void(const SavedMember&, const ByteSource&)>& use) {
  if (!fs::is_directory(path)) {
    open_to_read(path);
    ArchiveReader tar(path);
    while (archive_entry* entry = tar.next()) {
      const fs::path name = text_or_empty(archive_entry_pathname(entry));
      const char* target = archive_entry_symlink(entry);
      const fs::path link = target != nullptr
                                ? name.parent_path() / target
                                : fs::path(text_or_empty(archive_entry_hardlink(entry)));
      use({name.lexically_normal(), link.lexically_normal(),
           static_cast<uint64_t>(archive_entry_size(entry))},
          [&] { return tar.read(); });
    }
    return;
  }
  if (!fs::exists(path + "/index.json") && !fs::exists(path + "/manifest.json")) return;
  std::string buffer(64 << 10, '\0');
  for (const fs::directory_entry& entry : fs::recursive_directory_iterator(path)) {
    if (!entry.is_regular_file()) continue;
    std::ifstream file = open_to_read(entry);
    use({entry.path().lexically_relative(path), "", entry.file_size()}, [&] {
      file.read(buffer.data(), std::ssize(buffer));
      return std::string_view(buffer.data(), static_cast<size_t>(file.gcount()));
    });
  }
}

SavedImage read_saved_image(const std::string& path) { return read_manifest(path).choose(); }

std::map<std::string, SavedImage> read_tagged_images(const std::string& path,
                                                     const std::set<std::string>& tags) {
  return read_manifest(path).choose_by(tags);
}

int signal_named(const std::string& name) {
  for (int signal = 1; signal <= 64; ++signal) {
    const std::string known =
        signal < 32 ? sigabbrev_np(signal) : fmt::format("RTMIN+{}", signal - 34);
    for (const std::string& form : {known, "SIG" + known, std::to_string(signal)}) {
      if (strcasecmp(form.c_str(), name.c_str()) == 0) return signal;
    }
  }
  throw ImageError{fmt::format("its stop signal {} is no signal", excerpt(name))};
}

}  // namespace tally::sim
