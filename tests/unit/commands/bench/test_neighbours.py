"""Partitions and volumes of one disk count as the same disk."""

from zetcd.commands.bench.neighbours import disks_of


def test_a_volume_leads_to_the_disks_below_its_partitions(tmp_path):
    devices = {"sda": "8:0", "sda/sda1": "8:1", "sda/sda2": "8:2", "sdb": "8:16", "dm-0": "253:0"}
    for name, number in devices.items():
        (tmp_path / name / "slaves").mkdir(parents=True)
        (tmp_path / name / "dev").write_text(f"{number}\n")
        (tmp_path / number).symlink_to(name)
        if "/" in name:
            (tmp_path / name / "partition").touch()
    (tmp_path / "dm-0/slaves/sda2").symlink_to(tmp_path / "sda/sda2")
    (tmp_path / "dm-0/slaves/sdb").symlink_to(tmp_path / "sdb")
    assert disks_of("8:1", tmp_path) == {"8:0"}
    assert disks_of("253:0", tmp_path) == {"8:0", "8:16"}
    assert disks_of("0:42", tmp_path) == {"0:42"}
