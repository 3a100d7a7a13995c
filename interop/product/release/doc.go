// Package release installs Understudy in the ways that docs/install.md names, from a release made of the last commit: by Go from a folder
// and from a repository, as a package in a root of its own, as an image. After each a node serves, and a message goes through it.
//
// Guarantees: nothing is installed on the machine: packages go into a layer over its root that is gone afterwards, in namespaces with a
// loopback network alone.
//
// Not guaranteed: that systemd, docker or podman take what they are given; files are checked as far as tools without a daemon can.
//
// Concurrency: one release is made for all tests, which run one after the other.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package release
