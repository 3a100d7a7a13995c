package standby

import (
	"errors"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover/driver"
	"github.com/understudy-mq/understudy/cmd/internal/site/witness"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/link"
)

func (s *Site) newFailover() *driver.Driver {
	return driver.New(driver.Options{
		Groups: s.groups, ClusterID: s.o.Node.ClusterID, Hosts: standbyCluster{s}.Hosts, Reader: ReaderName, Position: s.gate.Position,
		SinceCatchingUp: s.gate.SinceCatchingUp, StandbyReports: s.gate.StandbyReports,

		Witness:  WitnessOptions(s.o.Host, &s.cfg),
		After:    time.Duration(s.cfg.FailoverAfter * float64(time.Second)),
		Founding: s.o.Founding, PeerStalled: s.o.PeerStalled,
		Survey: s.surveyPromotion, AfterLoss: s.afterLoss,
		Damaged:   func() bool { return s.health.Fitness().Incomplete != "" },
		Alarmed:   s.hasOwnAlarm,
		Successor: func() string { return s.successor().cluster },
		Logger:    s.log,
		Stalled:   func() bool { return s.health.Fitness().Stalled },
		// The task that audits also closes the clients. If it waited for a hanging disk, they would stay at a replaced primary.
		Audit: func(event, text string) { s.o.Audit.Note(audit.Event{Event: event, Text: text}) },
	})
}

// hasOwnAlarm reports whether this standby has an alarm, unless its primary had one at the last contact. A backlog
// raises both, and only consumers can end them.
func (s *Site) hasOwnAlarm() bool {
	if !s.health.Fitness().Alarmed || s.follow == nil {
		return false
	}
	return !slices.ContainsFunc(s.follow.Sources(), func(n link.SourceNode) bool {
		return n.Alert != nil && (n.Alert.ID == api.ProblemMemory || n.Alert.ID == api.ProblemDisk)
	})
}

// WitnessOptions returns the settings of the witness.
func WitnessOptions(host platform.Host, c *config.Config) witness.Options {
	return witness.Options{
		Host: host, URL: c.Witness, TokenFile: c.WitnessTokenFile, CA: c.WitnessTLSCA, Cert: c.WitnessTLSCert, Key: c.WitnessTLSKey,
		InstanceRole: c.S3InstanceRole,
	}
}

// Failover returns this node's part in automatic failover.
func (s *Site) Failover() *driver.Driver { return s.failover }

// Serves implements link.Cluster. A promotion does not wait for a cluster that refuses clients
// because another site may be active.
func (c standbyCluster) Serves() error {
	if err := c.s.o.Node.Ready(); !errors.Is(err, driver.ErrContested) {
		return err
	}
	return nil
}

// FailoverMetrics returns the metrics of automatic failover, or nil while it is off. A standby has none while
// another one would take over, because they would raise the alert for an unprotected pair.
func (s *Site) FailoverMetrics() *telemetry.Failover {
	f := s.failover.Status()
	if f == nil || (s.OneOfSeveral() && f.Standby != "" && f.Standby != s.o.Node.ClusterID()) {
		return nil
	}
	counts := s.failover.Counts()
	return &telemetry.Failover{
		Protected: f.Protected, ExposedSeconds: counts.Exposed.Seconds(), Failovers: counts.Failovers, WitnessAge: f.Witness.ContactAge,
	}
}

// Held implements link.Cluster.
func (c standbyCluster) Held() bool { return c.s.groups.Held() }

// WonFailover tells the link.Conductor whether the synchronous vhosts have lost nothing.
func (c standbyCluster) WonFailover() bool { return c.s.failover.Automatic() }
