// Package keyedsides tests stateful functions with side inputs, side outputs or two inputs: on each runner, across crashes, and
// across upgrades.
package keyedsides
