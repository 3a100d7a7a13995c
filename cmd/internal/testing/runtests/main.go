package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/testing/toolchain"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "runtests:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	divider := slices.Index(args, "--")
	if divider < 1 {
		return errors.New("usage: runtests TIER [FLAGS] -- PACKAGES")
	}
	existing, err := readInventory()
	if err != nil {
		return err
	}
	r, err := parseRest(restText, existing)
	if err != nil {
		return err
	}
	var dirs []string
	for _, name := range args[divider+1:] {
		dirs = append(dirs, dirOf(name))
	}
	selections, err := r.selections(args[0], dirs)
	for _, selected := range selections {
		err = errors.Join(err, goTest(slices.Concat(args[1:divider], selected)))
	}
	return err
}

func goTest(args []string) error {
	args = toolchain.Test("pkgname", args...)
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	return cmd.Run()
}
