"""Balancing by load, which runs if the setting `balance_load` is on.

A node's *pressure* is its work, weighted by a handicap if the node has proved to be slow. Only an overloaded node is
relieved: by a move of a leadership or a replica, or else by a split. ranges/placement/protocol/config.py has the
thresholds.

Under a steady load, this converges:

1. A move lowers the pressure on its source, and leaves the receiver below the source's former pressure. The list of all
   pressures, sorted in descending order, therefore falls in lexicographic order. There are finitely many placements, so
   the moves end. A range with a single hot key stays, because any receiver would be as loaded as the source.
2. A margin keeps errors of measurement from qualifying the opposite move. If the errors are larger, or the load follows
   the range, the growing hold after each move bounds the rate of moves.
3. The rules that even out counts do not undo this. Their moves either do not raise that list, or end at a pressure that
   is no overload. Counts can therefore stay uneven while the load requires it. The ban on moving a replica back only
   postpones moves.
4. Splits end too. Each needs a range with LOAD_SPLIT_MIN_FRACTION of the mean pressure, and leaves each side at most
   three quarters of its requests. A hot key and sequential keys, for which that would hold for past requests only,
   yield no split key. A range with more than REPORTED_LOAD_MIN requests or units of work per second is not idle, so the
   parts do not merge while they are in use. A scan that passes through a range of less than 4 KiB counts as neither, so
   the emptied ranges of a polled queue merge.

The modules are:

- `view`: the work of ranges and nodes, how busy the nodes are, and the history that damps further changes.
- `pressure`: the load of the nodes during one scheduling round, and the veto on moves that only even out counts.
- `rule`: the choice of the moves and splits that relieve overloaded nodes.
"""
