package simulation

import (
	"math/rand/v2"
	"slices"
)

// CutOneWay is the fault in which one node of the first site no longer reaches another, which still
// reaches it.
func CutOneWay(w *World, random *rand.Rand) (end func()) {
	names := Names(w.Sites[0].Nodes)
	from := Pick(random, names)
	to := Pick(random, slices.DeleteFunc(names, func(name string) bool { return name == from }))
	w.Eventf("the path from %s to %s is cut", from, to)
	heal := w.Network.Cut(from, to)
	return func() {
		w.Eventf("the path from %s to %s is open again", from, to)
		heal()
	}
}
