// Package keyedsides tests stateful functions with side inputs and side outputs: on each runner, across crashes, and across
// upgrades.
package keyedsides
