"""Checkpoints and large arrays work on every supported Python and kernel."""

import errno
import io
import itertools
import mmap

import pytest

from sim.engine import pickling
from sim.world.pages import PAGE, fresh_bytes


@pytest.mark.parametrize("arguments", [(), (7,), (-3, 2), (0.5, 0.25), (2**70,)])
def test_a_counter_continues_after_a_checkpoint(arguments, tmp_path):
    counter = itertools.count(*arguments)
    next(counter)
    pickling.write_image(tmp_path / "image", [counter, counter])
    restored, same = pickling.read_image(tmp_path / "image")
    assert restored is same
    assert list(itertools.islice(restored, 3)) == list(itertools.islice(counter, 3))


def test_a_counter_is_saved_without_the_pickling_that_python_3_14_removed():
    writer = pickling._Writer(io.BytesIO())
    assert writer.reducer_override(itertools.count(5)) == (itertools.count, (5,))


@pytest.mark.parametrize("large", [True, False])
def test_a_kernel_may_refuse_the_hint_about_huge_pages(large, monkeypatch):
    class Refusing(mmap.mmap):
        def madvise(self, *_):
            raise OSError(errno.EINVAL, "Invalid argument")

    monkeypatch.setattr(mmap, "mmap", Refusing)
    array = fresh_bytes(PAGE, large)
    array[-1] = 1
    assert (len(array), array.sum()) == (PAGE, 1)
