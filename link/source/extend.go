package source

import "net/http"

// HandleFencing adds a route for callers that may fence this cluster. pattern is that of
// http.ServeMux.
func (s *Server) HandleFencing(pattern string, handler http.HandlerFunc) {
	s.mux.HandleFunc(pattern, s.fencing(handler))
}
