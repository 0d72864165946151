"""Lets the tests that build examples in temporary folders use ccache."""

import os
import shutil
import tempfile


def compiler_cache():
    """Returns variables with which CMake compiles equal sources only once, in whichever temporary
    folder they are. ccache compares the contents of all headers, too.
    """
    if not shutil.which("ccache"):
        return {}
    return {"CMAKE_CXX_COMPILER_LAUNCHER": "ccache",
            "CCACHE_BASEDIR": os.path.realpath(tempfile.gettempdir()),
            "CCACHE_SLOPPINESS": "include_file_mtime,include_file_ctime"}
