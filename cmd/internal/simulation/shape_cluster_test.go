package simulation

// Cluster is the shape of one site, "a", with a number of nodes.
func Cluster(nodes int) Shape {
	return func(w *World) {
		w.AddSite("a", nodes).Start()
		w.AwaitReady()
	}
}
