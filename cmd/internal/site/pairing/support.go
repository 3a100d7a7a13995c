package pairing

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/link/wire"
)

// pathReport takes a reportRequest from the other site, and answers with an api.SupportReport.
const pathReport = "/link/v1/pair/support-report"

// reportBytesMax bounds the JSON of a report from the other site.
const reportBytesMax = 32 << 20

type reportRequest struct {
	ProfileSeconds uint64 `json:"profile_seconds"`
}

// FetchReport returns the part of a support bundle that a node of the other site has.
func (s *Service) FetchReport(ctx context.Context, node api.PairNode, profileSeconds uint64) (report api.SupportReport, err error) {
	if node.Address == "" {
		return report, errors.New("the node has not opened its link port")
	}
	client := newClient(s.o.Port.host, s.keys.clientTLSFor(func() []api.PairNode { return []api.PairNode{node} }))
	client.Timeout = 0 // ctx limits the time
	defer client.CloseIdleConnections()
	err = post(ctx, client, node.Address, pathReport, reportRequest{profileSeconds}, func(body io.Reader) error {
		return json.NewDecoder(io.LimitReader(body, reportBytesMax)).Decode(&report)
	})
	if err != nil {
		return report, fmt.Errorf("node %d at %s is unreachable: %w", node.ID, node.Address, err)
	}
	return report, nil
}

// serveReport answers FetchReport. The caller's key is pinned.
func (s *Service) serveReport(w http.ResponseWriter, r *http.Request) {
	var q reportRequest
	if wire.ReadJSON(r.Body, &q) != nil {
		reply(w, nil, refuse("the request is malformed"))
		return
	}
	s.o.Logger.Info("the paired site collects a support bundle", "from", r.RemoteAddr)
	reply(w, s.o.Report(r.Context(), q.ProfileSeconds), nil)
}
