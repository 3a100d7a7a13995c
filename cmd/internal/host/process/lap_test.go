package process

import (
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

func TestALapEndsAfterTheInputThatPrecedesIt(t *testing.T) {
	// The runtime takes 128 ready files from the kernel at a time, and may reorder two such batches.
	const clients, overtakenMax = 1000, 300
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	track, err := NewTrack()
	if err != nil {
		t.Fatal(err)
	}
	var waiting, readers sync.WaitGroup
	var served atomic.Int32
	var inputs []*os.File
	for range clients {
		read, write, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		inputs = append(inputs, write)
		waiting.Add(1)
		readers.Go(func() {
			defer read.Close()
			waiting.Done()
			_, _ = read.Read(make([]byte, 1))
			served.Add(1)
		})
	}
	waiting.Wait()
	for _, input := range inputs {
		_ = input.Close()
	}
	processors := track.Lap()
	if n := served.Load(); n < clients-overtakenMax || processors != 1 {
		t.Errorf("%d processors have served %d of %d clients before the lap ended", processors, n, clients)
	}
	readers.Wait()
	track.Lap() // it would hang if the first had left the track unusable
}
