package bench

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/harness"
)

// other is a broker of another making, which somebody has started: its processor time is that of a
// process and of all that it has begun.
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
	sum, err := harness.CPU(pid)
	if err != nil {
		return 0, err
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
