package bench

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// other is a broker of another making, which somebody has started: its processor time is that of a process and of all that it has begun.
type other struct {
	urls []string
	pids []int
}

// quorum has other brokers replicate and sync, too.
var quorum = amqp.Table{"x-queue-type": "quorum"}

func (o other) URLs() []string { return o.urls }

func (o other) spent() (sum counters, _ error) {
	for _, pid := range o.pids {
		cpu, err := cpuOf(pid)
		if err != nil {
			return sum, err
		}
		sum.cpu += cpu
	}
	return sum, nil
}

// cpuOf is the processor time of a process and of its children.
func cpuOf(pid int) (time.Duration, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	f := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
	if len(f) < 13 {
		return 0, fmt.Errorf("/proc/%d/stat has %d fields behind the name", pid, len(f))
	}
	const ticksPerSecond = 100 // USER_HZ, the same on every Linux that Go runs on
	var sum time.Duration
	for _, field := range f[11:13] {
		ticks, err := strconv.Atoi(field)
		if err != nil {
			return 0, err
		}
		sum += time.Duration(ticks) * time.Second / ticksPerSecond
	}
	children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", pid, pid)) // it may have ended meanwhile
	for _, child := range strings.Fields(string(children)) {
		if pid, err := strconv.Atoi(child); err == nil {
			cpu, _ := cpuOf(pid)
			sum += cpu
		}
	}
	return sum, nil
}
