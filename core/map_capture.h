// MapCapture reads all elements of a std::map as they were when the capture began, even if the map
// changes in the meantime. State machines use it for snapshots of large states.
//
// It copies only the elements that change before they are read, and each at most once.
#pragma once

#include <functional>
#include <map>
#include <memory_resource>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>

namespace tally {

// `Key` must be std::string, or a small type that is cheap to copy.
template <class Key, class Value>
class MapCapture {
 public:
  using Map = std::map<Key, Value, std::less<>>;
  using KeyView = std::conditional_t<std::is_same_v<Key, std::string>, std::string_view, Key>;

  // `map` must outlive this object.
  explicit MapCapture(const Map& map) : map_(map), next_(map.begin()) {}
  MapCapture(const MapCapture&) = delete;
  MapCapture& operator=(const MapCapture&) = delete;

  // Saves the current value of a map element. Call this before you change, add or remove the
  // element. If the element does not exist yet, pass null as `value`.
  void save_old_value(KeyView key, const Value* value) {
    is_next_valid_ = false;
    // If the iteration has already passed this key, nobody needs its old value, so do not save it.
    const bool was_read = last_read_key_ && key <= KeyView(*last_read_key_);
    if (was_read) return;
    // Save the old value only on the element's first change, because the snapshot needs the
    // original value.
    if (old_values_.find(key) != old_values_.end()) return;
    old_values_.emplace(key, value == nullptr ? std::nullopt : std::optional<Value>(*value));
  }

  // Call this until it returns false to iterate over the map as it was when this object was
  // constructed. Each call passes at most one element to `use(key, value)`.
  template <class Use>
  bool read(Use use) {
    if (!is_next_valid_) {
      next_ = last_read_key_ ? map_.upper_bound(KeyView(*last_read_key_)) : map_.begin();
    }
    is_next_valid_ = true;
    const auto copy = old_values_.begin();
    const bool has_next = next_ != map_.end();
    if (copy == old_values_.end() || (has_next && KeyView(next_->first) < KeyView(copy->first))) {
      if (!has_next) return false;
      last_read_key_ = next_->first;
      use(KeyView(next_->first), next_->second);
      ++next_;
      return true;
    }
    if (has_next && KeyView(next_->first) == KeyView(copy->first)) ++next_;
    last_read_key_ = Key(KeyView(copy->first));
    // The value that this key had when the snapshot began, or nullopt if the key was added later.
    const std::optional<Value>& old_value = copy->second;
    // Only keys that existed when the snapshot began belong in the snapshot.
    if (old_value) use(KeyView(copy->first), *old_value);
    old_values_.erase(copy);
    return true;
  }

 private:
  using SavedKey = std::conditional_t<std::is_same_v<Key, std::string>, std::pmr::string, Key>;

  const Map& map_;
  // Points to the next element to read. Any change to the map may invalidate this iterator, so use
  // it only while `is_next_valid_` is true.
  typename Map::const_iterator next_;
  bool is_next_valid_ = true;
  // The key of the last element that read() has returned. Empty if read() has not returned any
  // element yet.
  std::optional<Key> last_read_key_;
  // The saved old values are allocated from this pool, which makes destroying them fast. Without
  // it, freeing 100,000 values would pause the program for about 50 ms.
  std::pmr::unsynchronized_pool_resource memory_;
  // The old values of changed elements, so that read() can return the map as it was before the
  // changes. For a newly inserted key, the value is nullopt.
  std::pmr::map<SavedKey, std::optional<Value>, std::less<>> old_values_{&memory_};
};

}  // namespace tally
