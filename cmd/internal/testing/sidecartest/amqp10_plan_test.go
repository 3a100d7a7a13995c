package sidecartest

import (
	"testing"

	amqp10 "github.com/Azure/go-amqp"
)

func TestAPlanCountsNoKeptLinkAsAConnection(t *testing.T) {
	withSite(t, func(s *site) {
		s.bystander().declare("jobs")
		s.application10().receiver("jobs", amqp10.ReceiverOptions{SourceExpiryTimeout: 60})
		if c := s.n.Site().Connections(s.Context(), "standby"); c == nil || c.Exact+c.Stranded+c.Unverified != 1 {
			s.Errorf("%+v, want one protected connection", c)
		}
	})
}
