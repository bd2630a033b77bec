"""A history with many instances of one process, and a few of another in the middle. The two share no name."""

from datetime import UTC, datetime

from tests.languages.bpmn import build as b
from tests.languages.dmn.build import decision, decision_task, decisions, literal
from tests.view.scenario import ViewScenario


def make_files(name):
    """Return a process that waits in every way at once. All that can have the process's name has it."""
    people = dict.fromkeys(("assignee", "candidateGroups", "candidateUsers"), name)
    task = {"native": True, "schedule": {"dueDate": "=due", "followUpDate": "=due"}, "priority": "=rank", "name": name}
    branches = [
        b.user_task(f"{name}-task", assignment=people, inputs={name: f'="{name}"'}, **task),
        b.user_task(f"{name}-offer", assignment=people | {"assignee": None}, **task),
        b.service_task(f"{name}-job", name, extensions=b.job_priority("=rank")),
        b.service_task(f"{name}-shared", "shared"),
        b.service_task(f"{name}-failure", "failure"),
        b.catch(f"{name}-message", b.message(name, f'="{name}"')),
        b.catch(f"{name}-timer", b.timer("P1D")),
    ]
    path = [
        b.start(),
        decision_task("rate", name),
        b.catch("first", b.message(f"{name}-first", f'="{name}"')),
        b.parallel("fork"),
    ]
    model = b.process(*path, *(["fork", branch] for branch in branches), process_id=name, name=name)
    return decisions(decision(name, literal("1")), file_id=name), model


class History(ViewScenario):
    """Every second instance has ended. `running` has the key of an instance of each process."""

    def __init__(self, count):
        super().__init__(*make_files("common"), *make_files("rare"))
        self.running = {}
        # Only the first such request fills the table of open jobs.
        self.read("GET /external-task/count")
        for number in range(count):
            self._add("common", number)
            if number == count // 2:
                self.middle = datetime.fromtimestamp(self.now // 1000, UTC)
                self._add("rare", 0)
                self._add("rare", 1)

    def _add(self, name, number):
        self.wait(1)
        due = datetime.fromtimestamp(self.now // 1000, UTC).isoformat()
        variables = {name: name, "due": due, "rank": 50 if name == "common" else 70}
        key = self.start(variables, name, business_id=f"{name}{number}", tags=(name,))
        self.publish(f"{name}-first", name, ttl=1)
        (job,) = self.take("failure")
        self.do(self.engine.fail_job, job.key, 0, 0, name)
        if number % 2:
            self.do(self.engine.cancel_instance, key)
        else:
            self.running[name] = key
