package source

import (
	"net/http"

	"github.com/understudy-mq/understudy/link/wire"
)

// rewind tells a former primary up to which entries this cluster had replayed its log, and starts
// log retention for it from the promotion on.
func (s *Server) rewind(w http.ResponseWriter, r *http.Request) {
	var q wire.RewindRequest
	if !s.decode(w, r, &q) || !s.checkReader(w, r, q.Reader, q.Standby) {
		return
	}
	if s.o.Cuts == nil {
		http.NotFound(w, r)
		return
	}
	cuts, err := s.o.Cuts(q.Cluster)
	if err == nil {
		places := make([]wire.Position, len(cuts))
		for i, c := range cuts {
			places[i] = c.Here
		}
		s.note(q.Reader, q.Standby, 0, places)
		if !q.OtherStandby {
			s.o.Notes.Returned(q.Cluster)
		}
	}
	id := s.o.Identity()
	s.reply(w, r, wire.Rewind{Cluster: id.Cluster, Generation: id.Generation, Cuts: cuts}, err)
}
