// Command recordlogs records the logs of a release that TestLogsOfEveryReleaseReplayExactly in core
// replays. Run it from the repository's root, with a version that interop/upgrade/releases.txt lists.
//
// It unpacks the release into bin/recordlogs, adds the files in testdata to its package core, and
// collects the entries that the release's own tests apply. The release then applies them again, and
// notes its fingerprint and step count after each. Only the beginnings of some logs are kept: those of
// the random tests, and the shortest that notice the removal of each charge of steps, or that give a
// condition another outcome. The command prints the charges that no log notices.
//
// Guarantees: all recorded results are computed by the release's code.
//
// Not guaranteed: that two recordings are equal, because some tests choose their own random seeds.
//
// Concurrency: one run for each version. A further run reuses the entries that were collected.
package main
