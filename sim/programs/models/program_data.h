// Reads and writes the JSON and EDN that programs exchange with the simulator.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/checker/formats/edn.h"

namespace tally::sim {

using checker::Datum;
using Syntax = checker::DatumReader::Syntax;

// Returns all data in a text. Each may be JSON or EDN. JSON is mended first if it is not valid,
// because real programs also write NaN, and leave ends of lines in their strings.
std::optional<std::vector<Datum>> data_in(std::string_view text);
// Returns the object of JSON that a line is, or nullopt.
std::optional<Datum> object_in(std::string_view line);
// Words become strings, unless they are numbers, truths or nil. Only EDN keeps keywords.
std::string datum_text(const Datum& datum, Syntax syntax);

}  // namespace tally::sim
