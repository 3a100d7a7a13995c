package api

// Problems that docs/troubleshooting.md explains.
const (
	ProblemPanic        = "panic"
	ProblemGroupStalled = "group-stalled"
)
