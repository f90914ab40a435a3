# A link that a kill or a full disk interrupts leaves no Grant behind, at whichever file that happens.
equip site=acme
fault site=acme kind=power change=link after_files=3 thaw=no
fault site=acme kind=power change=link after_files=5 thaw=no
fault site=acme kind=disk site_is=running change=link after_files=3 lasts=seconds thaw=no
