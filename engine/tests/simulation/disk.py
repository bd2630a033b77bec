"""Logs in memory, in place of a single node's log server."""

import asyncio
from collections import defaultdict

from flowplane_engine.storage.log.stream import Log


class Disk:
    """A cell's records by partition and position, which outlast its processes.

    `written` is the judge's copy: the time, partition and content of each record that was ever stored.
    """

    def __init__(self, chance, written):
        self.records = defaultdict(dict)
        self.delay = 0.0
        self._chance = chance
        self._written = written

    async def store(self, partition, position, record):
        """A kill may strike before the record is stored, or between that and the response."""
        await asyncio.sleep(self._chance.uniform(0.0005, 0.003) + self.delay)
        self.records[partition][position] = record
        self._written.append((asyncio.get_running_loop().time(), partition, record))
        await asyncio.sleep(0.0005 + self.delay)


class MemoryLog(Log):
    def __init__(self, disk, partition, last_position):
        super().__init__(None, partition, last_position)
        self._disk = disk
        self._records = disk.records[partition]

    def find_ends(self):
        self.last_position = max(self._records, default=self.last_position)
        self.first_position = min(self._records, default=self.last_position + 1)

    async def read(self, after, through):
        for position in range(after + 1, through + 1):
            yield self._records[position]

    async def append_once(self, record):
        await self._disk.store(self.partition, self.last_position + 1, record)
        self.last_position += 1
        self.size += len(record)

    async def delete_before(self, position):
        for earlier in range(self.first_position, position):
            del self._records[earlier]
        self.first_position = position


class MemoryLogs:
    """Takes the place of `PrivateLogs`, and gets a disk in place of the server."""

    access = None

    def __init__(self, disk, last_positions):
        self.logs = {partition: MemoryLog(disk, partition, last) for partition, last in last_positions.items()}

    async def open(self):
        await asyncio.sleep(0.05)
        for log in self.logs.values():
            log.find_ends()

    def confirm_intact(self):
        pass

    async def close(self):
        pass
