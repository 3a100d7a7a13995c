//go:build !linux

package main

// hostBoot returns "", so that every crash counts as a loss of power.
func hostBoot() string { return "" }
