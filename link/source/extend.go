package source

import (
	"net/http"

	"github.com/understudy-mq/understudy/link/wire"
)

// HandleFencing adds a route for callers that may fence this cluster. pattern is that of
// http.ServeMux.
func (s *Server) HandleFencing(pattern string, handler http.HandlerFunc) {
	s.mux.HandleFunc(pattern, s.fencing(handler))
}

// HandleReading adds a route for callers that may read the log. The handler learns whether they may also fence.
func (s *Server) HandleReading(pattern string, handler func(w http.ResponseWriter, r *http.Request, mayFence bool)) {
	s.mux.HandleFunc(pattern, s.reading(func(w http.ResponseWriter, r *http.Request) { handler(w, r, s.mayFence(r)) }))
}

// Local returns the routes that a backup needs, without authentication. It is for a backup in the
// node's own process, and must not be served on a port.
func (s *Server) Local() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+wire.PathRead, s.read)
	mux.HandleFunc("POST "+wire.PathBeat, s.beat)
	mux.HandleFunc("POST "+wire.PathSeed, s.seed)
	mux.HandleFunc("GET "+wire.PathSeed+"/{id}/{group}", s.seedFile)
	return mux
}
