package differential

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// compare returns the first undocumented difference between two brokers' answers, with the lines
// before it, or "" if there is none. It counts the methods and fields compared, and the documented
// differences met.
func compare(ours, theirs []line, r *reach) string {
	ours, theirs = byField(ours, theirs)
	for i := range max(len(ours), len(theirs)) {
		a, b := lineAt(ours, i), lineAt(theirs, i)
		r.count(b.topic)
		if a == b && a.topic != topicAborted {
			continue
		}
		x := declaredFor(a, b)
		if x == nil {
			var text strings.Builder
			for _, l := range theirs[:i] {
				fmt.Fprintf(&text, "  %s: %s\n", l.question(), l.answer)
			}
			return fmt.Sprintf("%sours   %s: %s\ntheirs %s: %s", &text, a.question(), a.answer, b.question(), b.answer)
		}
		r.count("declared: " + x.subject)
		if x.diverges {
			break
		}
	}
	return ""
}

func lineAt(lines []line, i int) line {
	if i < len(lines) {
		return lines[i]
	}
	return line{topic: "end of the dialogue"}
}

// reach counts how often the brokers' answers were compared for each method or field.
type reach struct {
	mu     sync.Mutex
	counts map[string]int
}

func (r *reach) count(topic string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counts == nil {
		r.counts = map[string]int{}
	}
	r.counts[topic]++
}

func (r *reach) String() string {
	var parts []string
	for _, topic := range slices.Sorted(maps.Keys(r.counts)) {
		parts = append(parts, fmt.Sprintf("%s (%d)", topic, r.counts[topic]))
	}
	return strings.Join(parts, ", ")
}

// eachSeed calls f for count seeds, several at a time.
func eachSeed(first, count uint64, f func(seed uint64)) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, 8)
	for seed := first; seed < first+count; seed++ {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			f(seed)
		})
	}
	wg.Wait()
}

func (s surface) file() string { return filepath.Join("testdata", s.name+".txt") }

// recording returns RabbitMQ's recorded answers for each seed from 1 on. In the file, an empty line
// ends each seed's answers.
func (s surface) recording(t *testing.T) (dialogues [][]line) {
	text, err := os.ReadFile(s.file())
	if err != nil {
		t.Fatal(err)
	}
	for block := range strings.SplitSeq(strings.TrimSuffix(string(text), "\n\n"), "\n\n") {
		var lines []line
		for l := range strings.SplitSeq(block, "\n") {
			topic, rest, _ := strings.Cut(l, "\t")
			detail, answer, _ := strings.Cut(rest, "\t")
			lines = append(lines, line{topic, detail, answer})
		}
		dialogues = append(dialogues, lines)
	}
	if len(dialogues) != int(s.recorded) {
		t.Fatalf("%s has %d dialogues, want %d: record them again (interop/README.md)", s.file(), len(dialogues), s.recorded)
	}
	return dialogues
}

func TestDialoguesMatchTheRecordedAnswersOfRabbitMQ(t *testing.T) {
	node := startNode(t)
	for _, s := range everySurface {
		t.Run(s.name, func(t *testing.T) {
			node, theirs := s.node(t, node), s.recording(t)
			eachSeed(1, s.recorded, func(seed uint64) {
				if text := compare(s.dialogue(t.Context(), node, seed), theirs[seed-1], &reach{}); text != "" {
					t.Errorf("seed %d:\n%s", seed, text)
				}
			})
		})
	}
}

func TestAnyChangedOrMissingAnswerIsADifference(t *testing.T) {
	for _, s := range everySurface {
		theirs := s.recording(t)[0]
		for i := range theirs {
			changed := slices.Clone(theirs)
			changed[i].answer = "another answer"
			if compare(changed, theirs, &reach{}) == "" || compare(theirs[:i], theirs, &reach{}) == "" {
				t.Errorf("%s: a wrong answer to %q is not found", s.name, theirs[i].question())
			}
		}
	}
}
