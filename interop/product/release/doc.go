// Package release builds a release of the last commit and installs it as docs/install.md describes:
// with Go from a directory and from a repository, as a package and as an image. Each installation
// must then pass a message.
//
// Guarantees: nothing is installed on the host. Packages go into a temporary overlay of its root,
// in namespaces with only a loopback network.
//
// Not guaranteed: that systemd, Docker or Podman accept the files; they are checked with tools that
// need no daemon.
//
// Concurrency: the tests share one release and run one after the other.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package release
