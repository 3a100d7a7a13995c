package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/testing/toolchain"
)

const (
	searchSeeds = 400
	replays     = 10
)

// search returns the verdict on a bug that only some seeds of its test find. The first such seed
// must pass without the bug, and must repeat its failure exactly.
func search(b bug) (string, error) {
	for seed := 1; seed <= searchSeeds; seed++ {
		seeded := b
		seeded.Test = strings.ReplaceAll(b.Test, seedWord, fmt.Sprint(seed))
		buggy, output, err := runTest(seeded, b.Name, b.Name+".log")
		if err != nil {
			return "", err
		}
		if buggy == passed {
			continue
		}
		clean, _, err := runTest(seeded, "", b.Name+".clean.log")
		if result := verdict(clean, buggy); result != found || err != nil {
			return fmt.Sprintf("%s, with seed %d", result, seed), err
		}
		repeated, err := countRepeats(seeded, output)
		if repeated < replays {
			return fmt.Sprintf("NOT REPEATED: seed %d fails in the same way in %d of %d replays", seed, repeated, replays), err
		}
		return fmt.Sprintf("%s by seed %d, and in %d of %d replays", found, seed, repeated, replays), nil
	}
	return fmt.Sprintf("MISSED: %d seeds pass with the bug", searchSeeds), nil
}

// countRepeats returns how many replays of a failure fail too, and with the same turns.
func countRepeats(seeded bug, failure []byte) (repeated int, err error) {
	want := toolchain.FingerprintLine.FindAllString(string(failure), -1)
	for range replays {
		result, output, err := runTest(seeded, seeded.Name, seeded.Name+".replay.log")
		if err != nil {
			return repeated, err
		}
		if result == failed && slices.Equal(toolchain.FingerprintLine.FindAllString(string(output), -1), want) {
			repeated++
		}
	}
	return repeated, nil
}
