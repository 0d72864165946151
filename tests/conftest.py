"""Fits pytest to Tally's scripts. They run at the top of the source tree."""

import os

import pytest

import testing

ALL_SKIPPED = 77  # as ctest expects it


@pytest.fixture(autouse=True, scope="module")
def surroundings(request):
    """Real nodes keep their data in memory, unless the script tests disks and sets ON_DISK."""
    on_disk = getattr(request.module, "ON_DISK", False)
    testing.data_folder = None if on_disk else testing.memory_folder()
    os.environ.pop("PYTEST_ADDOPTS", None)
    os.environ["TALLY_BIN_DIR"] = str(testing.BIN)
    os.chdir(testing.TOP)


def pytest_pyfunc_call(pyfuncitem):
    for _ in range(2):
        try:
            pyfuncitem.obj()
            return True
        except testing.TooSlow as failure:
            print(f"too slow, so it is repeated: {failure}")
    return None  # pytest makes the last attempt


def pytest_sessionfinish(session, exitstatus):
    outcomes = session.config.pluginmanager.get_plugin("terminalreporter")
    if exitstatus == 0 and outcomes and "skipped" in outcomes.stats:
        session.exitstatus = 0 if "passed" in outcomes.stats else ALL_SKIPPED
