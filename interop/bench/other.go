package bench

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// other is a running broker other than Understudy. Its CPU time includes that of its child
// processes.
type other struct {
	urls []string
	pids []int
}

// quorum is the queue argument that makes other brokers replicate and sync, as Understudy does.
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
	for _, child := range childrenOf(pid) {
		cpu, _ := cpuOf(child)
		sum += cpu
	}
	return sum, nil
}

func childrenOf(pid int) (pids []int) {
	children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", pid, pid)) // the process may have exited meanwhile
	for _, child := range strings.Fields(string(children)) {
		if pid, err := strconv.Atoi(child); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}
