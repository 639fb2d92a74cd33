//go:build !((linux || darwin || windows) && (amd64 || arm64))

package lineage

// machineCodeHash returns "": on some systems, a program may not read its own code.
func machineCodeHash(uintptr) string { return "" }
