package streams

import (
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// fill starts the cluster, and publishes to a new stream. It returns the stream's id.
func fill(c *groupstest.Cluster, bodies ...string) (stream uint64) {
	c.Start()
	client := c.Nodes[0].Client("user")
	arguments := groupstest.Table("x-queue-type", "stream")
	client.Apply(&entry.QueueDeclare{Ref: groupstest.Channel, Name: "s", Durable: true, Arguments: arguments})
	client.Send("s", bodies...)
	c.Nodes[0].View(groupstest.Data, func(m *core.View) {
		m.Streams(func(id uint64, _ [][2]uint64) { stream = id })
	})
	return stream
}

func wantBodies(t *testing.T, list []message.Numbered, err error, want ...string) {
	t.Helper()
	groupstest.Must(t, err)
	var got []string
	for _, m := range list {
		var r message.Record
		groupstest.Must(t, message.ParseRecord(m.Record, &r))
		got = append(got, string(r.Body))
	}
	if !slices.Equal(got, want) {
		t.Errorf("read %q, want %q", got, want)
	}
}

func TestAReaderContinuesAtAnotherReplicaWhereItsOwnStopped(t *testing.T) {
	groupstest.Run(t, 3, func(t *testing.T, c *groupstest.Cluster) {
		var readers *Readers
		for _, n := range c.Nodes {
			readers = NewReaders(n.Set, n.Gate, n.Log)
		}
		r := readers.Read(groupstest.Data, fill(c, "a", "b", "c"), 0, 0, nil).(*streamReader)
		list, err := r.Next(1)
		wantBodies(t, list, err, "a")
		list, err = r.request()
		wantBodies(t, list, err, "b", "c")
		groupstest.Must(t, r.Close())
	})
}

func TestAReplicaSkipsMessagesForTheFilterOfAnotherNode(t *testing.T) {
	groupstest.Run(t, 3, func(t *testing.T, c *groupstest.Cluster) {
		var readers *Readers
		for _, n := range c.Nodes {
			readers = NewReaders(n.Set, n.Gate, n.Log)
		}
		stream := fill(c, "a", "b", "c")
		request := func(value string) ([]message.Numbered, error) {
			keys := []message.FilterKey{message.FilterKeyOf([]byte("other")), message.FilterKeyOf([]byte(value))}
			return readers.Read(groupstest.Data, stream, 1, 0, keys).(*streamReader).request()
		}
		list, err := request("")
		wantBodies(t, list, err, "b", "c")
		if list, err = request("rare"); len(list) != 1 || list[0].Offset != 2 || list[0].Skipped != 2 {
			t.Errorf("got %+v, %v", list, err)
		}
	})
}

func TestMissingMessagesAreCopiedBeforeAnotherReplicaMayRetire(t *testing.T) {
	groupstest.Run(t, 3, func(t *testing.T, c *groupstest.Cluster) {
		var all []*Fetcher
		for _, n := range c.Nodes {
			all = append(all, NewFetcher(n.Set, nil, n.Log))
		}
		stream := fill(c, "a", "b", "c")
		groupstest.Must(t, all[0].MayRetire(t.Context(), groupstest.Data, 1))

		last := c.Nodes[2]
		files := last.Replica(groupstest.Data).State.Files()
		groupstest.Must(t, files.Clear()) // as before a snapshot is installed
		groupstest.Must(t, files.Expect(stream, [][2]uint64{{0, 3}}))
		if all[0].MayRetire(t.Context(), groupstest.Data, 1) == nil {
			t.Error("node 1 may retire while node 3 is missing messages")
		}

		last.Tasks.Start(all[2].Task())
		time.Sleep(2 * streamInterval)
		groupstest.Must(t, all[0].MayRetire(t.Context(), groupstest.Data, 1))
		r := last.Replica(groupstest.Data).State.Read(stream, 0, 0)
		list, err := r.Next(3)
		wantBodies(t, list, err, "a", "b", "c")
		groupstest.Must(t, r.Close())
	})
}
