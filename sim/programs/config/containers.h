// What an image means for the commands and the disk of a machine in a cluster file.
#pragma once

#include "sim/programs/config/cluster_file.h"

namespace tally::sim {

// Returns the commands that save the image with this name in a registry, or "" if it is none.
std::string saving_advice(const std::string& name);

// Sets what a container has in its environment.
void add_image_environment(const Image& image, const std::string& host_name,
                           std::map<std::string, std::string>& all);

// Without words, this is ENTRYPOINT and CMD. If they begin with "-", they take the place of CMD.
// Returns nothing if the image has no program for them.
std::vector<std::string> image_command(const ImageConfig& config, std::vector<std::string> words);

// Returns sentences to append to the message about a failed start of `run`, if that command skips
// its image's ENTRYPOINT, and otherwise "". Keep them out of symptoms, which stored files match.
FailureText entrypoint_advice(const ProgramStart& run);

// Returns why the launch's image cannot run this program, or "".
std::string image_program_error(const Launch& launch, const std::string& name);

// Adds a path of the image. Returns an error, or "".
std::string add_volume(const Image& image, const std::string& path, Volumes& volumes,
                       const ImagePtr& source = nullptr);

// Makes a machine with the files of `launch`, outside any run.
void with_lone_machine(const ClusterSetup& setup, const Launch& launch,
                       const std::function<void(Machine&)>& use);
// Loads each kind of program that has an image once. Returns why one cannot be loaded, or "".
std::string image_start_error(const ClusterSetup& setup);

}  // namespace tally::sim
